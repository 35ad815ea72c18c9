"""Writes `agent/assets/siglip-mean.bin`: SigLIP's mean embedding of packs in shops. Give it shelf-large's folder."""

import sys
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import onnxruntime
from PIL import Image

from material import DATA, ROOT

# SigLIP's side and the side of the finder's cells, in pixels; the least score of a pack.
SIDE = 160
CELL = 8
SURE = 0.5


def packs(finder: onnxruntime.InferenceSession, path: Path, side: int, count: int) -> Iterator[Image.Image]:
    """Up to `count` packs that the finder sees when the photo has `side` by `side` pixels."""
    photo = Image.open(path).convert("RGB")
    planes = np.asarray(photo.resize((side, side)), np.float32).transpose(2, 0, 1)[None]
    cells = finder.run(None, {finder.get_inputs()[0].name: planes})[0].reshape(-1, side // CELL, side // CELL)
    for row, column in np.random.default_rng(1).permutation(np.argwhere(cells[0] > SURE))[:count]:
        edges = (np.array([column, row] * 2) + 0.5) * CELL + cells[-4:, row, column] * [-1, -1, 1, 1]
        yield photo.crop(tuple((edges / side).clip(0, 1) * (photo.size * 2))).resize((SIDE, SIDE))


def main(folder: Path) -> None:
    finder, siglip = (onnxruntime.InferenceSession(folder / name) for name in ("finder.onnx", "siglip-vision.onnx"))
    close_ups = sorted(DATA.glob("shelves/close-ups/photos/*/*.jpg"))[::7]
    shelves = sorted(DATA.glob("shelves/gaps/photos/*.jpg"))[::4]
    crops = [pack for path in close_ups for pack in packs(finder, path, 160, 1)]
    crops += [pack for path in shelves for pack in packs(finder, path, 640, 4)]
    vectors = np.concatenate([siglip.run(None, {"x": np.asarray(crop)[None]})[0] for crop in crops])
    mean = (vectors / np.linalg.norm(vectors, axis=1, keepdims=True)).mean(0)
    mean.astype("<f4").tofile(ROOT / "agent/assets/siglip-mean.bin")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
