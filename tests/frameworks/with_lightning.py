"""Lightning with loader workers and a CSV log. It resumes from last.ckpt; the argument slows each step down."""

import sys
import time

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from lightning.pytorch.loggers import CSVLogger
from torch.utils.data import DataLoader, TensorDataset


class Regression(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(4, 1)

    def training_step(self, batch, _index):
        time.sleep(float(sys.argv[1]))
        loss = torch.nn.functional.mse_loss(self.layer(batch[0]), batch[1])
        self.log("loss", loss)
        return loss

    def configure_optimizers(self):
        return torch.optim.Adam(self.parameters(), lr=0.01)


if __name__ == "__main__":
    torch.manual_seed(0)
    inputs = torch.randn(16, 4)
    loader = DataLoader(TensorDataset(inputs, inputs.sum(dim=1, keepdim=True)), batch_size=8, num_workers=1)
    model = Regression()
    trainer = lightning.Trainer(
        max_epochs=30,
        accelerator="cpu",
        log_every_n_steps=1,
        logger=CSVLogger("logs", flush_logs_every_n_steps=1),
        callbacks=[ModelCheckpoint(dirpath="checkpoints", save_last=True)],
    )
    trainer.fit(model, loader, ckpt_path="last")
    with open("weights.txt", "w") as file:
        print([parameter.tolist() for parameter in model.parameters()], file=file)
