"""Hydra changes into a dated directory, where Lightning's default logger and checkpoint callback write."""

import hydra
import lightning
import torch
from torch.utils.data import DataLoader


class Mean(lightning.LightningModule):
    def __init__(self, lr):
        super().__init__()
        self.lr = lr
        self.mean = torch.nn.Parameter(torch.zeros(1))

    def training_step(self, batch, _index):
        loss = (self.mean - batch).square().mean()
        self.log("loss", loss)
        return loss

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=self.lr)


@hydra.main(version_base=None, config_path=".", config_name="config")
def main(config):
    trainer = lightning.Trainer(max_epochs=2, accelerator="cpu", log_every_n_steps=1)
    trainer.fit(Mean(config.lr), DataLoader(torch.ones(10, 1)))


main()
