"""A plain training loop that logs to TensorBoard."""

import torch
from torch.utils.tensorboard import SummaryWriter

torch.manual_seed(0)
inputs = torch.randn(64, 4)
targets = inputs.sum(dim=1, keepdim=True)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
with SummaryWriter() as writer:
    for step in range(20):
        optimizer.zero_grad()
        loss = torch.nn.functional.mse_loss(model(inputs), targets)
        loss.backward()
        optimizer.step()
        writer.add_scalar("loss", loss.item(), step)
        writer.add_histogram("weights", model.weight, step)
torch.save(model.state_dict(), "model.pt")
