"""EfficientNet-Lite0 as PyTorch layers, with the ImageNet weights that `grocery81` has."""

import onnx
import torch
from onnx import numpy_helper
from torch import Tensor, nn
from torch.nn import functional

from material import ROOT

WEIGHTS = ROOT / "agent/recognisers/grocery81/grocery81_lite0.onnx"
# Number of blocks at the start that training leaves unchanged. They learnt from photos, and drawings could spoil them.
FROZEN = 3


class Layer(nn.Module):
    """A pretrained convolution.

    Its batch normalisation was folded into the weights, so their size differs widely between channels. The parameter
    is the weight divided by that size, which lets one learning rate suit all channels.
    """

    size: Tensor

    def __init__(self, weight: Tensor, bias: Tensor, stride: int, groups: int) -> None:
        super().__init__()
        size = weight.square().mean((1, 2, 3), keepdim=True).sqrt().clamp(min=1e-4) * 8
        self.register_buffer("size", size)
        # Depthwise filters stay as they are: on a processor, their gradient would take a third of each step.
        self.weight, self.bias = (nn.Parameter(each, requires_grad=groups == 1) for each in (weight / size, bias / 8))
        self.stride, self.groups = stride, groups

    def forward(self, x: Tensor) -> Tensor:
        padding = self.weight.shape[-1] // 2
        return functional.conv2d(x, self.weight * self.size, self.bias * 8, self.stride, padding, 1, self.groups)


class Block(nn.Module):
    """An inverted residual block."""

    def __init__(self, layers: list[Layer]) -> None:
        super().__init__()
        self.layers = nn.ModuleList(layers)

    def forward(self, x: Tensor) -> Tensor:
        y = x
        for layer in self.layers[:-1]:
            y = functional.relu6(layer(y))
        y = self.layers[-1](y)
        return x + y if x.shape[1] == y.shape[1] else y


class Backbone(nn.Module):
    """The first blocks of the network. Takes RGB from 0 to 255, and returns the output of each block."""

    def __init__(self, blocks: int) -> None:
        super().__init__()
        graph = onnx.load(WEIGHTS).graph
        stored = {each.name: torch.tensor(numpy_helper.to_array(each)) for each in graph.initializer}
        layers = []
        for node in graph.node:
            if node.op_type == "Conv":
                settings = {each.name: each for each in node.attribute}
                layers.append(
                    Layer(
                        stored[node.input[1]], stored[node.input[2]], settings["strides"].ints[0], settings["group"].i
                    )
                )
        self.blocks = nn.ModuleList(Block(layers[3 * at : 3 * at + 3]) for at in range(blocks))
        self.blocks[:FROZEN].requires_grad_(False)

    def forward(self, pixels: Tensor) -> list[Tensor]:
        outputs = [(pixels - 127) / 128]
        for block in self.blocks:
            outputs.append(block(outputs[-1]))
        return outputs[1:]


def convolution(inputs: int, outputs: int, kernel: int) -> nn.Module:
    """A new convolution with normalisation and activation."""
    layer = nn.Conv2d(inputs, outputs, kernel, padding=kernel // 2, bias=False)
    return nn.Sequential(layer, nn.BatchNorm2d(outputs), nn.ReLU(inplace=True))
