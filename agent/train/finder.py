"""The model that finds packs, price tags and gaps, and what it learns from."""

import functools
import random

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor, nn
from torch.nn import functional
from torchvision import ops

import camera
import material
import rendered
from backbone import Backbone, convolution
from material import Boxes, Pixels
from scene import DOUBT, GAP, Scene, scene

STRIDE = 8
CLASSES = 3
# The side of a training crop in pixels, and the crops of one step.
CROP = 320
BATCH = 6
# Training draws a new shelf every STEPS_FOR_SHELF steps, and takes its crops from the newest SHELVES.
STEPS_FOR_SHELF = 4
SHELVES = 96


class Finder(nn.Module):
    """Gives each cell of 8 by 8 pixels a score for each class, and the distances to the four sides of its box."""

    def __init__(self) -> None:
        super().__init__()
        self.backbone = Backbone(13)
        self.lateral = nn.ModuleList(convolution(channels, 64, 1) for channels in (40, 112, 192))
        self.merge = nn.ModuleList(convolution(64, 64, 3) for _ in range(3))
        self.tower = convolution(64, 64, 3)
        self.head = nn.Conv2d(64, CLASSES + 4, 3, padding=1)
        nn.init.normal_(self.head.weight, std=0.01)
        self.head.bias = nn.Parameter(torch.tensor([-3.0, -4, -4, 1, 1.3, 1, 1.3]))

    def cells(self, pixels: Tensor) -> tuple[Tensor, Tensor]:
        """The logits, and the distances to the left, top, right and bottom in pixels."""
        maps = self.backbone(pixels)
        x = self.merge[2](self.lateral[2](maps[12]))
        for level, block in ((1, 10), (0, 4)):
            x = self.merge[level](self.lateral[level](maps[block]) + functional.interpolate(x, scale_factor=2.0))
        x = self.head(self.tower(x))
        return x[:, :CLASSES], x[:, CLASSES:].clamp(max=5).exp() * STRIDE

    def forward(self, pixels: Tensor) -> Tensor:
        logits, distances = self.cells(pixels)
        return torch.cat([logits.sigmoid(), distances], 1)

    def loss(self, step: int, seed: int) -> Tensor:
        """How wrong the model is on this step's crops: quality focal loss for scores, GIoU for boxes."""
        dice = random.Random(f"finder {seed} {step}")
        crops = [any_crop(dice, step, seed) for _ in range(BATCH)]
        pixels = torch.from_numpy(np.stack([picture for picture, _ in crops])).permute(0, 3, 1, 2).float()
        boxes, kinds, weights, counted = (
            torch.from_numpy(np.stack(each)) for each in zip(*(t for _, t in crops), strict=True)
        )
        logits, distances = (each.permute(0, 2, 3, 1) for each in self.cells(pixels))
        inside, middle = weights > 0, kinds >= 0
        guess, truth = (distances * torch.tensor([-1, -1, 1, 1]))[inside], boxes[inside]
        misfit = ops.generalized_box_iou_loss(guess, truth)
        wanted, fit = torch.zeros_like(logits), (1 - misfit.detach()[middle[inside]]).clamp(min=0.1)
        wanted[middle] = functional.one_hot(kinds[middle], CLASSES) * fit[:, None]
        weight = torch.where(wanted > 0, weights[..., None], counted)
        focal = (
            functional.binary_cross_entropy_with_logits(logits, wanted, reduction="none")
            * (logits.sigmoid() - wanted) ** 2
        )
        return ((focal * weight).sum() + 2 * (misfit * weights[inside]).sum()) / weights[middle].sum().clamp(min=30)


Targets = tuple[Boxes, NDArray[np.int64], Boxes, Boxes]


def targets(boxes: Boxes, classes: list[int], known: list[float]) -> Targets:
    """For each cell: its box around its centre, its class or -1, its weight, and how much each class counts there.

    The cells in the middle of a box must find it. Those around them count little, and all others must find nothing.
    Cells further out learn the box too. If one of them fires, it then votes for the whole pack and not for a part.
    """
    side = CROP // STRIDE
    centres = (np.arange(side, dtype=np.float32) + 0.5) * STRIDE
    x, y = np.meshgrid(centres, centres)
    around, kinds = np.zeros((side, side, 4), np.float32), np.full((side, side), -1)
    weights, counted = np.zeros((side, side), np.float32), np.tile(np.array(known, np.float32), (side, side, 1))
    areas = np.prod(boxes[:, 2:] - boxes[:, :2], 1)
    for at in np.argsort(-areas):
        left, top, right, bottom = cut = boxes[at].clip(0, CROP)
        if right - left < 3 or bottom - top < 3:
            continue
        off_x, off_y = np.abs(x - (left + right) / 2), np.abs(y - (top + bottom) / 2)
        reach_x, reach_y = max(4.01, (right - left) * 0.2), max(4.01, (bottom - top) * 0.2)
        middle = (off_x < reach_x) & (off_y < reach_y)
        is_tiny = areas[at] < 90 or min(right - left, bottom - top) < 7
        if classes[at] == DOUBT or (right - left) * (bottom - top) < 0.4 * areas[at] or is_tiny:
            counted[(off_x < reach_x * 1.6) & (off_y < reach_y * 1.6), classes[at] % DOUBT] = 0
            continue
        counted[(off_x < reach_x * 1.4) & (off_y < reach_y * 1.4), classes[at]] *= 0.2
        inside = middle | ((off_x < (right - left) * 0.38) & (off_y < (bottom - top) * 0.38) & (kinds < 0))
        around[inside] = cut - np.stack([x, y, x, y], -1)[inside]
        weights[inside] = np.where(middle[inside], 2.5, 0.4) / np.sqrt(max(1, middle.sum()))
        kinds[middle] = classes[at]
    return around, kinds, weights, counted


@functools.lru_cache(maxsize=SHELVES + 1)
def drawn(number: int) -> Scene:
    """The shelf with this number."""
    return scene(number)


def any_crop(dice: random.Random, step: int, seed: int) -> tuple[Pixels, Targets]:
    """A crop of a drawn shelf, of one from Rebound's renderer, or of a real photo on which only gaps are known."""
    source, known, zoom = dice.random(), [1.0] * CLASSES, float(np.exp(dice.uniform(-0.45, 0.25)))
    if source < 0.1:
        picture, gaps = dice.choice(material.real_shelves())
        shelf, known, zoom = Scene(picture, gaps, [GAP] * len(gaps)), [0, 0, 1], dice.uniform(0.6, 1.1)
    elif source < 0.15 and rendered.count():
        shelf = rendered.shelf(dice.randrange(rendered.count()))
    else:
        newest = step // STEPS_FOR_SHELF + 24
        shelf = drawn(seed * 10_000_000 + dice.randint(max(0, newest - SHELVES + 1), newest))
    height, width = shelf.picture.shape[:2]
    margin = min(CROP / zoom * 0.45, width / 2, height / 2)
    warp = camera.viewpoint(
        dice, (dice.uniform(margin, width - margin), dice.uniform(margin, height - margin)), zoom, CROP
    )
    if dice.random() < 0.3:
        warp = np.array([[-1, 0, CROP], [0, 1, 0], [0, 0, 1]]) @ warp
    picture = np.asarray(cv2.warpPerspective(shelf.picture, warp, (CROP, CROP), borderValue=(114, 114, 114)))
    return camera.developed(picture, dice, 0.6), targets(camera.moved(shelf.boxes, warp), shelf.classes, known)
