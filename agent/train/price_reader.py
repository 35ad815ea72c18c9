"""The network that reads a tag's price. It finds the price, cuts it out, and reads its whole part and cents apart."""

import random

import cv2
import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional

from prices import price_tag

# The height and width to which a tag is stretched, and those of the price that is cut from it.
TAG = (96, 192)
PRICE = (32, 88)
# The cut is this many times as wide and as high as the price.
MARGIN = (1.3, 1.45)
BATCH = 48
# Finding is learnt sooner than reading, so only this many tags of a batch practise it.
LOCATED = 20
# From this step on, those are read where they were found. So the reader learns to doubt a bad cut.
OWN_CUTS_FROM = 2500
BLANK = 10


def layer(inputs: int, outputs: int, stride: int | tuple[int, int] = 1, kernel: tuple[int, int] = (3, 3)) -> nn.Module:
    """A convolution with its norm."""
    convolution = nn.Conv2d(inputs, outputs, kernel, stride, (kernel[0] // 2, kernel[1] // 2), bias=False)
    return nn.Sequential(convolution, nn.BatchNorm2d(outputs), nn.ReLU(inplace=True))


def levelled(pixels: Tensor) -> Tensor:
    """Pictures with a mean of 0 and equal contrast."""
    centred = pixels - pixels.mean((2, 3), keepdim=True)
    return centred / (centred.square().mean((2, 3), keepdim=True) + 4).sqrt()


def grid(height: int, width: int) -> Tensor:
    """The x and y of each cell's middle, from 0 to 1."""
    axes = [(torch.arange(cells) + 0.5) / cells for cells in (width, height)]
    return torch.stack(torch.meshgrid(*axes, indexing="xy"), -1)


class PriceReader(nn.Module):
    """Takes grey tags from 0 to 255. Gives for each part and column the odds of 0 to 9 and a blank."""

    def __init__(self) -> None:
        super().__init__()
        self.locator = nn.Sequential(
            *(layer(1, 16, 2, (5, 5)), layer(16, 32, 2), layer(32, 32), layer(32, 48, 2)),
            *(layer(48, 48, 1, (3, 5)), layer(48, 48, 1, (3, 5)), nn.Conv2d(48, 5, 1)),
        )
        self.columns = nn.Sequential(
            *(layer(1, 24, 2, (5, 5)), layer(24, 32), layer(32, 64, 2), layer(64, 64), layer(64, 96, (2, 1))),
            *(nn.Conv2d(96, 128, (4, 1), bias=False), nn.BatchNorm2d(128), nn.ReLU()),
        )
        self.context = nn.ModuleList(layer(128, 128, 1, (1, 5)) for _ in range(3))
        self.digits = nn.Conv2d(128, 2 * (BLANK + 1), 1)

    def locate(self, tags: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        """Each cell's score and its guess of the price's box, and the mean guess of the best cells."""
        cells = self.locator(levelled(functional.avg_pool2d(tags, 2))).flatten(2).transpose(1, 2)
        middles = grid(TAG[0] // 16, TAG[1] // 16).reshape(-1, 2) + cells[..., 1:3] / 10
        halves = (cells[..., 3:] / 3).exp() / 7
        scores, boxes = cells[..., 0], torch.cat([middles - halves, middles + halves], -1)
        return scores, boxes, ((4 * scores).softmax(1)[..., None] * boxes).sum(1)

    def read(self, tags: Tensor, boxes: Tensor) -> Tensor:
        """Logits by tag, part, column and digit."""
        first, last = boxes[:, None, None, :2], boxes[:, None, None, 2:]
        points = first + last - 1 + (2 * grid(*PRICE) - 1) * (last - first) * torch.tensor(MARGIN)
        features = self.columns(
            levelled(functional.grid_sample(tags, points, padding_mode="border", align_corners=False))
        )
        for block in self.context:
            features = features + block(features)
        logits: Tensor = self.digits(features)
        return logits.reshape(-1, 2, BLANK + 1, PRICE[1] // 4).transpose(2, 3)

    def forward(self, tags: Tensor) -> Tensor:
        """Probabilities by tag, part, column and digit."""
        return self.read(tags, self.locate(tags)[2]).softmax(-1)

    def loss(self, step: int, seed: int) -> Tensor:
        """The loss on this step's tags."""
        dice = random.Random(f"prices {seed} {step}")
        drawn = [price_tag(dice, 7 * 6 ** dice.random()) for _ in range(BATCH)]
        pictures = [cv2.resize(tag.picture, TAG[::-1], interpolation=cv2.INTER_CUBIC) for tag in drawn]
        tags, true = (
            torch.from_numpy(np.stack(pictures))[:, None].float(),
            torch.from_numpy(np.stack([tag.box for tag in drawn])),
        )
        sizes = (true[:, 2:] - true[:, :2]).repeat(1, 2)
        scores, boxes, found = self.locate(tags[:LOCATED])
        wanted = true[:LOCATED, None]
        off = (grid(6, 12).reshape(-1, 2) - (wanted[..., :2] + wanted[..., 2:]) / 2) * torch.tensor([12, 6])
        near = (-1.5 * off.square().sum(-1)).softmax(1) * torch.tensor([[bool(tag.whole)] for tag in drawn[:LOCATED]])
        errors = ((boxes - wanted).abs() / sizes[:LOCATED, None]).sum(-1)
        loss = (near * (2 * errors - scores.log_softmax(1))).sum() / LOCATED
        cuts = true + sizes * torch.tensor([[dice.gauss(0, 0.065) for _ in range(4)] for _ in drawn])
        if step >= OWN_CUTS_FROM:
            cuts[:LOCATED] = found.detach()
        logits = self.read(tags, cuts).log_softmax(-1).flatten(0, 1).transpose(0, 1)
        texts = [text for tag in drawn for text in (tag.whole, tag.cents)]
        digits, lengths = torch.tensor([int(digit) for digit in "".join(texts)]), torch.tensor(list(map(len, texts)))
        return (
            loss
            + functional.ctc_loss(logits, digits, torch.full_like(lengths, len(logits)), lengths, BLANK, "sum") / BATCH
        )
