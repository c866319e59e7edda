"""Real programs for a share of 4Gi. The arguments are a function's name, and settings for PyTorch's allocator.

A function fails if a result is wrong, and otherwise calls finish while it still has its memory.
"""
import ctypes
import json
import os
import sys

MiB = 1 << 20


def finish(**figures):
    """Prints an answer as the probe does, and waits for the end of the input."""
    cuda = ctypes.CDLL("libcuda.so.1")
    context, free, total = ctypes.c_void_p(), ctypes.c_size_t(), ctypes.c_size_t()
    assert cuda.cuDevicePrimaryCtxRetain(ctypes.byref(context), 0) == 0 and cuda.cuCtxSetCurrent(context) == 0
    assert cuda.cuCtxSynchronize() == 0 and cuda.cuMemGetInfo_v2(ctypes.byref(free), ctypes.byref(total)) == 0
    print(json.dumps(dict(figures, totalMiB=total.value // MiB, usedMiB=(total.value - free.value) // MiB)), flush=True)
    sys.stdin.read()


def convolutions():
    from torch import nn
    layers = [nn.Conv2d(3, 64, 3), nn.BatchNorm2d(64), nn.ReLU(), nn.Conv2d(64, 128, 3), nn.AdaptiveAvgPool2d(1)]
    return nn.Sequential(*layers, nn.Flatten(), nn.Linear(128, 10)).cuda()


def server():
    """Loads cuBLAS and cuDNN, and then takes what the share's variable tells it to, as vLLM does."""
    import torch
    convolutions()(torch.randn(4, 3, 32, 32, device="cuda")).sum().backward()
    wanted = float(os.environ["APPORTION_GPU_MEMORY_UTILIZATION"]) * torch.cuda.mem_get_info()[1]
    cache = torch.ones(int(wanted) - torch.cuda.memory_reserved(), dtype=torch.uint8, device="cuda")
    assert cache[-1].item() == 1
    finish(tensorMiB=torch.cuda.memory_reserved() // MiB)


def train():
    """cuDNN's search tries workspaces that do not fit, and the data loader forks."""
    import torch
    torch.manual_seed(0)
    torch.backends.cudnn.benchmark = True
    model = convolutions()
    optimizer = torch.optim.Adam(model.parameters(), 0.01)
    labels = torch.randint(10, (64 * 12,))
    data = torch.utils.data.TensorDataset(torch.randn(len(labels), 3, 96, 96) + labels.view(-1, 1, 1, 1), labels)
    losses = []
    for images, wanted in torch.utils.data.DataLoader(data, 64, num_workers=2, prefetch_factor=1, pin_memory=True):
        with torch.autocast("cuda"):
            loss = torch.nn.functional.cross_entropy(model(images.cuda()), wanted.cuda())
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    assert losses[-1] < losses[0], losses
    finish()


def transformer():
    import torch
    model = torch.nn.TransformerEncoder(torch.nn.TransformerEncoderLayer(512, 8, batch_first=True), 4).eval()
    tokens = torch.randn(2, 128, 512)
    with torch.no_grad():
        on_cpu = model(tokens)
        torch.testing.assert_close(model.cuda()(tokens.cuda()).cpu(), on_cpu, atol=0.01, rtol=0.01)
    finish()


def graphs():
    """torch.compile uses Triton and CUDA graphs."""
    import torch
    compiled = torch.compile(lambda x: (x.abs() @ x).relu().mean(), mode="reduce-overhead")
    for _ in range(4):
        assert compiled(torch.ones(1024, 1024, device="cuda")).item() == 1024
    finish()


def nccl():
    import torch
    import torch.distributed as group
    group.init_process_group("nccl", store=group.HashStore(), rank=0, world_size=1, device_id=torch.device("cuda:0"))
    ones = torch.ones(MiB, device="cuda")
    group.all_reduce(ones)
    assert ones.sum().item() == MiB
    finish()
    group.destroy_process_group()


def jax():
    """By default, JAX takes three quarters of the GPU at its start."""
    import jax
    product = jax.jit(lambda x: (x @ x).mean())(jax.device_put(jax.numpy.ones((1024, 1024)), jax.devices("cuda")[0]))
    assert float(product) == 1024
    finish()


def cupy():
    """The arrays add up to more than the share, so the pool must give memory back."""
    import cupy
    for blocks in range(1, 12):
        assert cupy.ones(blocks * 256 * MiB, cupy.uint8)[-1].item() == 1
    assert abs(cupy.fft.fft(cupy.ones(MiB))[0]).item() == MiB
    finish()


def cache():
    """PyTorch's cache gives memory back too. A full share raises PyTorch's usual error, and then works on."""
    import torch
    for blocks in range(1, 12):
        assert torch.ones(blocks * 256 * MiB, dtype=torch.uint8, device="cuda")[-1].item() == 1

    held = []
    try:
        while len(held) < 20:
            held.append(torch.ones(256 * MiB, dtype=torch.uint8, device="cuda"))
    except torch.OutOfMemoryError:
        pass
    assert 11 <= len(held) < 16, f"{len(held)} tensors of 256 MiB fit"

    del held[4:]
    assert torch.ones(1024 * MiB, dtype=torch.uint8, device="cuda")[-1].item() == 1
    finish()


def consume(tensors, results):
    import torch
    tensor = tensors.get()
    results.put(tensor[-1].item() + torch.ones(256 * MiB, dtype=torch.uint8, device="cuda")[-1].item())
    tensors.get()


def ipc():
    """A tensor that two processes use counts once. Counted twice, it would leave the second no memory."""
    import torch
    # With expandable segments, the consumer takes a descriptor from this process, which Yama forbids by default.
    PR_SET_PTRACER, ANY = 0x59616D61, ctypes.c_ulong(-1)
    ctypes.CDLL(None).prctl(PR_SET_PTRACER, ANY, 0, 0, 0)
    processes = torch.multiprocessing.get_context("spawn")
    tensors, results = processes.Queue(), processes.Queue()
    consumer = processes.Process(target=consume, args=(tensors, results), daemon=True)
    consumer.start()
    tensor = torch.ones(1792 * MiB, dtype=torch.uint8, device="cuda")
    tensors.put(tensor)
    assert results.get(timeout=60) == 2
    finish()
    tensors.put(None)
    consumer.join()


if __name__ == "__main__":
    os.environ["PYTORCH_CUDA_ALLOC_CONF"] = ",".join(sys.argv[2:])
    globals()[sys.argv[1]]()
