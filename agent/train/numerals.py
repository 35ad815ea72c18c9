"""Digits as shops print them: in fonts, in seven segments, and as if written with a marker."""

import functools
import random

import cv2
import numpy as np
from PIL import Image, ImageDraw, ImageFont

from material import FONTS, Pixels, found, resized
from paint import clouds

HEIGHT = 48
FAMILIES = (
    *("dejavu", "spartan", "cabin", "kaushan", "leckerli", "liberation", "liberationsans", "roboto", "open-sans"),
    *("lato", "cantarell", "comic-neue", "kaffeesatz", "dosis", "bebas", "lobster", "dseg7", "dseg7"),
)
# The ways to write each digit. A stroke is a list of points, and a point is two digits: x and y from 0 to 9.
STROKES = [
    ["50 10 05 19 89 95 80 40"],
    ["50 59", "22 60,60 59", "13 41 60,60 59", "30 60,60 59"],
    ["02 20 80 93 37 09,09 99", "12 40 90 84 09,09 48 98"],
    ["11 40 90 83 34,34 95 98 49 08", "10 90,90 34,34 94 98 49 08"],
    ["70 06,06 96,70 79", "30 06,06 96,72 79", "20 13 05,05 95,70 79"],
    ["90 20,20 14,14 63 96 79 29 08"],
    ["80 30 04 09 89 95 53 05", "60 23 06 19 89 95 54 15"],
    ["00 90,90 39", "00 90,90 54 49", "00 90,90 39,25 85"],
    ["54 12 20 80 82 44 06 19 89 96 54"],
    ["94 46 04 10 90 95 69 19", "84 45 04 10 80 93 76 39", "91 50 01 05 55 92,91 79"],
]


@functools.cache
def faces(family: str) -> list[ImageFont.FreeTypeFont]:
    """The fonts of a family that are bold enough for a price."""
    paths = [path for path in FONTS.rglob("*.[ot]tf") if family in str(path).lower()]
    paths = [path for path in paths if not any(word in path.name for word in ("Math", "Thin", "Light", "Hair", "CHAN"))]
    return [ImageFont.truetype(str(path), 64) for path in found(paths, f"the font {family}")]


def printed(digit: int, face: ImageFont.FreeTypeFont) -> Pixels:
    """The mask of a digit in a font."""
    mask = Image.new("L", (80, 80))
    ImageDraw.Draw(mask).text((40, 70), str(digit), font=face, fill=255, anchor="ms")
    return np.array(mask)


def written(digit: int, dice: random.Random, nib: Pixels) -> Pixels:
    """The mask of a digit from a pen with this nib."""
    mask = np.zeros((80, 80), np.uint8)
    for stroke in dice.choice(STROKES[digit]).split(","):
        points = np.array([(22 + 4 * int(point[0]), 13 + 6 * int(point[1])) for point in stroke.split()], float)
        # Cutting all corners three times makes a curve.
        for _ in range(3):
            cuts = np.hstack([3 * points[:-1] + points[1:], points[:-1] + 3 * points[1:]]).reshape(-1, 2) / 4
            points = np.vstack([points[:1], cuts, points[-1:]])
        cv2.polylines(mask, [points.round().astype(np.int32)], False, (255,), 2, cv2.LINE_AA)
    return np.asarray(cv2.dilate(mask, nib))


@functools.cache
def numerals(style: int) -> list[Pixels]:
    """The masks of 0 to 9 in one style, all of the same height."""
    dice = random.Random(style)
    if dice.random() < 0.27:
        nib = np.zeros((21, 21), np.uint8)
        cv2.ellipse(nib, (10, 10), (dice.randint(4, 8), dice.randint(2, 5)), dice.uniform(-45, 20), 0, 360, (1,), -1)
        masks = [written(digit, dice, nib) for digit in range(10)]
    else:
        face, weight = dice.choice(faces(dice.choice(FAMILIES))), dice.choice([(1, 1), (1, 1), (2, 3), (3, 4)])
        masks = [np.asarray(cv2.dilate(printed(digit, face), np.ones(weight, np.uint8))) for digit in range(10)]
    rows, columns = np.indices((80, 80), np.float32)
    wobble, digits = dice.choice([0, 1.5, 3]), []
    for mask in masks:
        across, down = (wobble * clouds(dice, 80, 80, 4, 4) for _ in range(2))
        bent = np.asarray(cv2.remap(mask, columns + across, rows + down, cv2.INTER_LINEAR))
        left, top, width, height = cv2.boundingRect(bent)
        digits.append(resized(bent[top : top + height, left : left + width], width * HEIGHT / height, HEIGHT))
    return digits


def number(text: str, style: int) -> Pixels:
    """The mask of some digits. In a third of the styles each takes the same width."""
    digits, space = numerals(style), style % 11 - 3
    widths = [max(digits[int(digit)].shape[1], digits[0].shape[1] * (style % 3 == 0), 4) for digit in text]
    mask, right = np.zeros((HEIGHT, sum(widths) + space * (len(text) - 1)), np.uint8), 0
    for digit, width in zip(text, widths, strict=True):
        glyph = digits[int(digit)]
        left = right + (width - glyph.shape[1]) // 2
        view = mask[:, left : left + glyph.shape[1]]
        np.maximum(view, glyph, out=view)
        right += width + space
    return mask
