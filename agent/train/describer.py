"""The model that describes a pack, so that it can be compared with pictures of products, and how it learns."""

import random

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional

import views
from backbone import Backbone, convolution

# A pack is squeezed into a square of this many pixels, and described by GRID by GRID patches.
SIDE = views.SIDE
GRID = 8
PATCH = 64
SUMMARY = 192
# Greatest distance, in cells, between a patch and its match in the other picture.
REACH = 2
FAMILIES = 12
FLAVOURS = 3


class Describer(nn.Module):
    """Gives a picture a summary for a quick search, and patches with weights for a close comparison."""

    def __init__(self) -> None:
        super().__init__()
        self.backbone = Backbone(10)
        # Deep layers forget colours, which often are all that tells flavours apart. So they are added again.
        self.colours = nn.Sequential(nn.AvgPool2d(4), convolution(3, 32, 1), convolution(32, 32, 1), nn.AvgPool2d(4))
        self.norm = nn.BatchNorm2d(40 + 112)
        self.mix = convolution(40 + 112 + 32, 192, 1)
        self.context = nn.Linear(192, 192)
        self.patches = nn.Conv2d(192 + 40 + 112, PATCH + 1, 1)
        self.summary = nn.Sequential(nn.Linear((192 + 40 + 112) * 3, SUMMARY, bias=False), nn.BatchNorm1d(SUMMARY))
        self.sharpness = nn.Parameter(torch.tensor([3.3, 2.5]))

    def forward(self, pixels: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        """Summaries and patches of length 1, and the patches' weights, whose sum is 1."""
        maps = self.backbone(pixels)
        deep = self.norm(torch.cat([functional.avg_pool2d(maps[4], 2), maps[9]], 1))
        level = pixels / (pixels.mean((1, 2, 3), keepdim=True) + 20)
        x = self.mix(torch.cat([deep, self.colours(level)], 1))
        x = functional.relu(x + self.context(x.mean((2, 3)))[:, :, None, None])
        x = torch.cat([x, deep], 1)
        patches = self.patches(x).flatten(2).transpose(1, 2)
        bands = functional.avg_pool2d(x, (4, GRID), (2, GRID)).flatten(1)
        return (
            functional.normalize(self.summary(bands), dim=1),
            functional.normalize(patches[..., :PATCH], dim=2),
            patches[..., PATCH].softmax(1),
        )

    def loss(self, step: int, seed: int) -> Tensor:
        """How badly the model pairs this step's packs on shelves with their pictures."""
        dice = random.Random(f"describer {seed} {step}")
        pairs = [pair for _ in range(FAMILIES) for pair in views.family(dice, FLAVOURS)]
        pictures = np.stack([seen for seen, _ in pairs] + [shot for _, shot in pairs])
        summaries, patches, weights = (
            each.chunk(2) for each in self(torch.from_numpy(pictures).permute(0, 3, 1, 2).float())
        )
        close = likeness(patches[0], weights[0], patches[1], weights[1]) * self.sharpness[0].exp()
        quick = summaries[0] @ summaries[1].T * self.sharpness[1].exp()
        return contrast(close) + 0.5 * contrast(quick)


def likeness(patches: Tensor, weights: Tensor, others: Tensor, their_weights: Tensor) -> Tensor:
    """How alike each pair is: the weighted mean, in both directions, of each patch's best match nearby."""
    cells = torch.cartesian_prod(torch.arange(GRID), torch.arange(GRID))
    too_far = ((cells[:, None] - cells[None]).abs().amax(2) > REACH) * 4.0
    with torch.no_grad():
        alike = (patches.flatten(0, 1) @ others.flatten(0, 1).T).view(len(patches), GRID**2, len(others), GRID**2)
        alike -= too_far[None, :, None]
        ahead, back = alike.max(3).indices, alike.max(1).indices
    # Only the best matches get a gradient, so only they are computed again.
    theirs, ours = torch.arange(len(others)) * GRID**2, torch.arange(len(patches))[:, None, None] * GRID**2
    forth = (functional.embedding(ahead + theirs, others.flatten(0, 1)) * patches[:, :, None]).sum(3)
    home = (functional.embedding(back + ours, patches.flatten(0, 1)) * others[None]).sum(3)
    return ((forth * weights[:, :, None]).sum(1) + (home * their_weights[None]).sum(2)) / 2


def contrast(logits: Tensor) -> Tensor:
    """The loss if row n belongs to column n.

    Each true pair competes with the false pairs of its row, and with those of all rows. The latter makes scores
    comparable between packs, so that one threshold can refuse the packs that match nothing.
    """
    true = logits.diagonal()
    false = logits - torch.eye(len(logits)) * 1e4
    anywhere = false.logsumexp((0, 1)) - np.log(len(logits))
    return (functional.softplus(false.logsumexp(1) - true).mean() + functional.softplus(anywhere - true).mean()) / 2
