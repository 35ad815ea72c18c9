"""Brushes. Places are shares of the canvas: left, top, right and bottom from 0 to 1."""

import colorsys
import random

import cv2
import numpy as np
from numpy.typing import NDArray

from material import Colour, Pixels, resized

Place = tuple[float, float, float, float]
WHOLE: Place = (0, 0, 1, 1)


def colour(dice: random.Random) -> Colour:
    """A colour as packs have them: often white, dark or strong, and more often warm than cold."""
    saturation, value = dice.choices(
        [((0, 0.1), (0.88, 1)), ((0, 0.7), (0.05, 0.3)), ((0.65, 1), (0.55, 1)), ((0.1, 0.6), (0.5, 1))],
        [20, 13, 45, 22],
    )[0]
    hue = dice.uniform(-0.03, 0.17) % 1 if dice.random() < 0.35 else dice.random()
    red, green, blue = colorsys.hsv_to_rgb(hue, dice.uniform(*saturation), dice.uniform(*value))
    return int(red * 255), int(green * 255), int(blue * 255)


def grey(dice: random.Random, least: int, most: int) -> Colour:
    """A grey with a slight tint."""
    level = dice.randint(least, most)
    red, green, blue = (min(255, max(0, level + dice.randint(-7, 7))) for _ in range(3))
    return red, green, blue


def shaded(tone: Colour, factor: float) -> Colour:
    """The colour in more or less light."""
    red, green, blue = (min(255, int(part * factor)) for part in tone)
    return red, green, blue


def against(ground: Colour, wish: Colour) -> Colour:
    """The wished colour if it can be read on this ground, else black or white."""
    if abs(sum(ground) - sum(wish)) > 200:
        return wish
    return (20, 20, 25) if sum(ground) > 400 else (250, 250, 245)


def filled(width: float, height: float, tone: Colour) -> Pixels:
    """A new canvas."""
    canvas = np.empty((max(1, round(height)), max(1, round(width)), 3), np.uint8)
    cv2.rectangle(canvas, (0, 0), canvas.shape[1::-1], tone, -1)
    return canvas


def part(canvas: Pixels, place: Place) -> Pixels:
    """A view of at least one pixel of the canvas."""
    height, width = canvas.shape[:2]
    left, top = min(width - 1, max(0, int(place[0] * width))), min(height - 1, max(0, int(place[1] * height)))
    return canvas[top : max(top + 1, int(place[3] * height)), left : max(left + 1, int(place[2] * width))]


def stamp(canvas: Pixels, place: Place, mask: Pixels, ink: Colour | Pixels) -> None:
    """Paints a colour or a picture through a mask. Both are stretched to the place."""
    view = part(canvas, place)
    height, width = view.shape[:2]
    alpha = resized(mask, width, height).astype(np.float32) / 255
    over = filled(width, height, ink) if isinstance(ink, tuple) else resized(ink, width, height)
    view[:] = cv2.blendLinear(over, view, alpha, 1 - alpha)


def polygon(canvas: Pixels, corners: list[tuple[float, float]], tone: Colour) -> None:
    """Fills a polygon."""
    points = (np.array(corners) * canvas.shape[1::-1]).astype(np.int32)
    cv2.fillPoly(canvas, [points], tone, cv2.LINE_AA)


def blob(dice: random.Random) -> Pixels:
    """The mask of a rectangle, an oval, a ribbon or a patch with a soft edge."""
    mask = np.zeros((48, 48), np.uint8)
    kind, slant = dice.randrange(5), dice.randint(4, 14)
    if kind == 0:
        mask[:] = 255
    elif kind == 1:
        cv2.fillPoly(mask, [np.array([(0, slant), (47, 0), (47, 47 - slant), (0, 47)])], (255,), cv2.LINE_AA)
    elif kind == 2:
        cv2.circle(mask, (24, 24), 19, (255,), -1)
        cv2.blur(mask, (9, 9), mask)
    else:
        cv2.circle(mask, (24, 24), 23 + (kind - 3) * 4, (255,), -1, cv2.LINE_AA)
    return mask


def clouds(dice: random.Random, width: int, height: int, columns: int, rows: int) -> NDArray[np.float32]:
    """Smooth noise around 0, mostly between -1 and 1, with `columns` by `rows` bumps."""
    coarse = np.random.default_rng(dice.getrandbits(32)).normal(0, 0.5, (rows, columns)).astype(np.float32)
    return np.asarray(cv2.resize(coarse, (width, height), interpolation=cv2.INTER_CUBIC))


def lit(picture: Pixels, gain: NDArray[np.float32], shine: NDArray[np.floating] | None = None) -> Pixels:
    """The picture times a gain for each pixel, plus a white shine from 0 to 255."""
    gains = cv2.cvtColor(np.ascontiguousarray(np.broadcast_to(gain, picture.shape[:2]), np.float32), cv2.COLOR_GRAY2RGB)
    result = cv2.multiply(picture, gains, dtype=cv2.CV_8U)
    if shine is not None:
        white = np.broadcast_to(np.clip(shine, 0, 255), picture.shape[:2]).astype(np.uint8, order="C")
        result = cv2.add(result, cv2.cvtColor(white, cv2.COLOR_GRAY2RGB))
    return np.asarray(result)
