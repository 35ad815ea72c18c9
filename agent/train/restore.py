"""Loads an exported finder back, so that training can go on from it."""

from pathlib import Path

import onnx
import torch
from onnx import numpy_helper
from torch import Tensor, nn

from backbone import Layer
from finder import Finder

# The size of the weights before a normalisation. It changes no output, only how far a step of training moves them.
WEIGHT_SIZE = 0.08
# The normalisations are measured on the crops of this many steps.
MEASURED_STEPS = 4


def convolutions(path: Path) -> list[tuple[Tensor, Tensor]]:
    """The weight and the bias of each convolution in the file, in the order in which they run."""
    try:
        graph = onnx.load(path).graph
    except Exception as error:
        raise SystemExit(f"cannot read {path} as a model: {error}") from error
    stored = {
        each.name.removesuffix(".half"): torch.tensor(numpy_helper.to_array(each)).float() for each in graph.initializer
    }
    inputs = [node.input[1:] for node in graph.node if node.op_type == "Conv"]
    return [(stored[names[0]], stored[names[1]]) for names in inputs if len(stored.keys() & names) == 2]


def restore(model: Finder, path: Path, seed: int) -> None:
    """Makes a new model compute what the file does.

    The export folded each normalisation into its convolution. They are parted again by what the convolution gives.
    """
    pretrained = [each for each in model.backbone.modules() if isinstance(each, Layer)]
    normalised = [*(part[level] for level in (2, 1, 0) for part in (model.lateral, model.merge)), model.tower]
    layers, stored = [*pretrained, *(each[0] for each in normalised), model.head], convolutions(path)
    if [each.weight.shape for each in layers] != [weight.shape for weight, _ in stored]:
        raise SystemExit(f"{path} is not a finder: it has other layers")
    seen: dict[nn.Module, list[Tensor]] = {each[1]: [] for each in normalised}
    with torch.no_grad():
        for layer, (weight, bias) in zip(pretrained, stored, strict=False):
            layer.weight[:], layer.bias[:] = weight / layer.size, bias / 8
        model.head.weight[:], model.head.bias[:] = stored[-1]
        for (layer, norm, _), (weight, bias) in zip(normalised, stored[len(pretrained) : -1], strict=True):
            size = weight.square().mean((1, 2, 3), keepdim=True).sqrt() / WEIGHT_SIZE
            layer.weight[:], norm.weight[:], norm.bias[:] = weight / size, size.flatten(), bias
        hooks = [each.register_forward_pre_hook(lambda norm, inputs: seen[norm].extend(inputs)) for each in seen]
        for step in range(MEASURED_STEPS):
            model.eval().loss(step, seed)
        for hook, (norm, inputs) in zip(hooks, seen.items(), strict=True):
            hook.remove()
            norm.running_var[:], norm.running_mean[:] = torch.var_mean(torch.cat(inputs), (0, 2, 3))
            norm.bias += norm.weight * norm.running_mean
            norm.weight *= (norm.running_var + norm.eps).sqrt()
    model.train()
