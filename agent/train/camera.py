"""What a phone does to a shelf: it looks from an angle, and adds colour casts, blur and noise."""

import random

import cv2
import numpy as np
from numpy.typing import NDArray

from material import Boxes, Pixels, resized
from paint import clouds, lit


def viewpoint(dice: random.Random, centre: tuple[float, float], zoom: float, side: int) -> NDArray[np.float64]:
    """The warp that puts `centre` into the middle of a square picture, from a random angle."""
    roll, stretch = dice.gauss(0, 0.035), np.exp(dice.gauss(0, 0.12))
    across, down = zoom * stretch, zoom / stretch
    turn = [
        [across, -roll + dice.gauss(0, 0.04), 0],
        [roll + dice.gauss(0, 0.06), down, 0],
        [dice.gauss(0, 2e-4), dice.gauss(0, 2e-4), 1],
    ]
    there, back = np.eye(3), np.eye(3)
    there[:2, 2], back[:2, 2] = (-centre[0], -centre[1]), side / 2
    return np.asarray(back @ np.array(turn) @ there)


def moved(boxes: Boxes, warp: NDArray[np.float64]) -> Boxes:
    """The boxes after a warp. Each lies between the box around its corners and the one around its sides' middles."""
    if len(boxes) == 0:
        return boxes
    corners = cv2.perspectiveTransform(boxes[:, [0, 1, 2, 1, 2, 3, 0, 3]].reshape(-1, 4, 2), warp)
    middles = (corners + np.roll(corners, 1, 1)) / 2
    return np.asarray(np.hstack([corners.min(1) + middles.min(1), corners.max(1) + middles.max(1)]) / 2, np.float32)


def developed(picture: Pixels, dice: random.Random, coarsest: float) -> Pixels:
    """The picture in a shop's light and through a cheap lens. It keeps at least `coarsest` of its resolution."""
    height, width = picture.shape[:2]
    light = np.exp(clouds(dice, width, height, 3, 3) * dice.uniform(0, 0.35))
    glare = (clouds(dice, width, height, 5, 5) - 0.5) * dice.uniform(0, 250) if dice.random() < 0.3 else None
    picture = lit(picture, light, glare)
    warmth, tint, saturation = dice.gauss(0.03, 0.08), dice.gauss(0, 0.03), dice.uniform(0.7, 1.3)
    mix = (np.eye(3) * saturation + (1 - saturation) / 3) * np.exp([[warmth], [tint], [-warmth * 1.3]])
    haze, gain = dice.uniform(-30, 25), dice.uniform(0.65, 1.35)
    curve = (np.linspace(0, 1, 256) ** np.exp(dice.gauss(0, 0.2)) * (255 - haze) * gain + haze).clip(0, 255)
    picture = np.asarray(cv2.LUT(cv2.transform(picture, mix), curve.astype(np.uint8)))
    detail = min(1, coarsest ** dice.uniform(-0.3, 1))
    picture = resized(picture, width * detail, height * detail)
    if dice.random() < 0.25:
        picture = np.asarray(cv2.blur(picture, dice.choice([(3, 1), (1, 3), (2, 2)])))
    elif dice.random() < 0.3:
        picture = np.asarray(cv2.addWeighted(picture, 1.7, cv2.blur(picture, (3, 3)), -0.7, 0))
    noise = np.random.default_rng(dice.getrandbits(32)).integers(0, 256, picture.shape, np.uint8)
    level = dice.uniform(0, 0.07)
    noisy = cv2.addWeighted(picture, 1, noise, level, -128 * level)
    packed = cv2.imencode(".jpg", noisy, [cv2.IMWRITE_JPEG_QUALITY, dice.randint(45, 95)])[1]
    return resized(np.asarray(cv2.imdecode(packed, cv2.IMREAD_COLOR)), width, height)
