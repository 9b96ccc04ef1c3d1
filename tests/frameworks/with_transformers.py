"""The Hugging Face Trainer on a tiny GPT-2. It only prints its losses."""

import torch
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainingArguments

torch.manual_seed(0)
model = GPT2LMHeadModel(GPT2Config(vocab_size=16, n_positions=8, n_embd=16, n_layer=1, n_head=2))
rows = [{"input_ids": torch.arange(8), "labels": torch.arange(8)}] * 32
arguments = TrainingArguments("out", max_steps=20, logging_steps=1, learning_rate=0.01, use_cpu=True, report_to=[])
trainer = Trainer(model, arguments, train_dataset=rows)
trainer.train()
trainer.save_model("final")
