"""Trains a small model with PyTorch's defaults, on batches whose length varies.

Its tensors need about 13 GiB. Its cache grows to twice that, unless an allocation fails.
"""
import random

import torch

WORDS, WIDTH, BATCH = 50000, 1024, 16

layers = [torch.nn.Embedding(WORDS, WIDTH, device="cuda")]
for _ in range(4):
    layers += [torch.nn.Linear(WIDTH, 4 * WIDTH, device="cuda"), torch.nn.GELU(), torch.nn.Linear(4 * WIDTH, WIDTH, device="cuda")]
model = torch.nn.Sequential(*layers, torch.nn.Linear(WIDTH, WORDS, device="cuda"))
optimizer = torch.optim.AdamW(model.parameters())

lengths = random.Random(1)
for _ in range(40):
    batch = torch.zeros(BATCH, lengths.randint(100, 1024), dtype=torch.long, device="cuda")
    torch.nn.functional.cross_entropy(model(batch).flatten(0, 1), batch.flatten()).backward()
    optimizer.step()
    optimizer.zero_grad()

total = torch.cuda.get_device_properties(0).total_memory
print("MiB: total", total >> 20, "tensors", torch.cuda.max_memory_allocated() >> 20, "cache", torch.cuda.max_memory_reserved() >> 20)
