"""A pack as it looks when it leans, or when the eye sees its lid."""

import cv2
import numpy as np

from material import Pixels, resized
from packs import Pack


def with_lid(product: Pack, face: Pixels, mask: Pixels, rise: int) -> tuple[Pixels, Pixels]:
    """A tub, cup, can or jar from above. Its lid adds `rise` pixels at the top, and its print curves around it."""
    height, width = mask.shape
    x, y = np.meshgrid(np.arange(width, dtype=np.float32), np.arange(height + rise, dtype=np.float32))
    across, power = np.abs(2 * (x[:1] + 0.5) / width - 1), product.squareness
    down = y - rise / 2 * (1 + (1 - across**power) ** (1 / power))
    lid_share = max(0.5, float(mask[height // 20].mean()))
    face = np.asarray(cv2.remap(face, x, down, cv2.INTER_LINEAR, borderMode=cv2.BORDER_REPLICATE))
    mask = np.asarray(cv2.remap(mask, x, down, cv2.INTER_NEAREST))
    radius = (across / lid_share) ** power + np.abs(2 * (y[:rise, :1] + 0.5) / rise - 1) ** power
    lid, inside = resized(product.top, width, rise), (radius < 1.1).view(np.uint8)
    lid[radius > 0.85**power] = product.face[1, product.face.shape[1] // 2]
    cv2.copyTo(lid, inside, face[:rise])
    mask[:rise] |= inside
    return face, mask


def leaning(face: Pixels, mask: Pixels, degrees: float) -> tuple[Pixels, Pixels]:
    """The pack turned, on a canvas that holds all of it."""
    height, width = mask.shape
    turn = cv2.getRotationMatrix2D((width / 2, height / 2), degrees, 1 - abs(degrees) / 200)
    size = np.ceil(np.abs(turn[:, :2]) @ (width, height)).astype(int)
    turn[:, 2] += (size - (width, height)) / 2
    face = np.asarray(cv2.warpAffine(face, turn, size.tolist(), borderMode=cv2.BORDER_REPLICATE))
    return face, np.asarray(cv2.warpAffine(mask, turn, size.tolist()))
