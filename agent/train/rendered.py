"""Shelves from `rebound photos render`, which the demo and the tests show. The variable RENDERED names their folder."""

import functools
import json
import os
from pathlib import Path
from typing import Any

import numpy as np

from material import read, resized
from scene import DOUBT, Scene

CLASSES = ["product", "price-tag", "gap"]
# The longer side in pixels at which the finder sees a photo.
SIDE = 1100


@functools.cache
def truth() -> list[tuple[Path, Any]]:
    """Each photo with its objects; none without the variable."""
    if "RENDERED" not in os.environ:
        return []
    folder = Path(os.environ["RENDERED"])
    photos = json.loads((folder / "truth.json").read_text())
    return [(folder / name, photos[name]["objects"]) for name in sorted(photos)]


def count() -> int:
    """How many photos there are."""
    return len(truth())


@functools.cache
def shelf(number: int) -> Scene:
    """One photo with its boxes."""
    path, objects = truth()[number]
    picture = read(path)
    scale = SIDE / max(picture.shape)
    objects = [each for each in objects if each["class"] in CLASSES]
    boxes = np.array([each["box"] for each in objects], np.float32).reshape(-1, 4) * scale
    picture = resized(picture, picture.shape[1] * scale, picture.shape[0] * scale)
    return Scene(picture, boxes, [DOUBT if each.get("ignore") else CLASSES.index(each["class"]) for each in objects])
