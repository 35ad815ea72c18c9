"""Invented price tags and signs."""

import random

import numpy as np

from material import Pixels, illustrations, lettering, word
from paint import against, colour, filled, grey, part, stamp


def tag(style: int, dice: random.Random, width: float, height: float) -> Pixels:
    """A price tag. Tags of one style share their layout and colours."""
    layout = random.Random(style)
    paper = layout.choices(
        [grey(layout, 205, 255), (250, 220, 50), (245, 120, 50), grey(layout, 140, 200)], [12, 3, 1, 2]
    )[0]
    canvas = filled(width, height, layout.choice([paper, paper, paper, grey(layout, 20, 255)]))
    frame = 0.06
    if layout.random() < 0.18:
        # An electronic tag: a dull screen in a wide frame.
        canvas[:], paper, frame = grey(layout, 200, 255), grey(layout, 110, 190), layout.uniform(0.1, 0.18)
    inner = part(canvas, (frame, frame + 0.04, 1 - frame, 0.96 - frame))
    inner[:] = paper
    left, top, font = layout.uniform(0.1, 0.6), layout.uniform(0.1, 0.45), layout.randrange(1000)
    if layout.random() < 0.5 and frame < 0.1:
        field = layout.choice(
            [(left - 0.05, 0.0, 1.0, 1.0), (0.0, 0.0, 1.0, top), (0.0, 0.0, left, 1.0), (left - 0.05, top, 1.0, 1.0)]
        )
        part(canvas, field)[:] = layout.choice([(250, 220, 50), (220, 40, 40), colour(layout)])
    if layout.random() < 0.25:
        inner = inner[:, ::-1]
    ink = against(paper, layout.choice([(20, 20, 20)] * 4 + [(200, 25, 25)]))
    whole, cents = (
        str(dice.choice([dice.randint(0, 9), dice.randint(10, 40)])),
        dice.choice(["99", "49", "95", "50", "29"]),
    )
    if layout.random() < 0.5:
        middle = left + (1 - left) * 0.55
        stamp(inner, (left, top, middle, 0.95), lettering(whole, font), ink)
        stamp(inner, (middle + 0.02, top, 0.98, top + (1 - top) * 0.55), lettering(cents, font), ink)
    else:
        stamp(inner, (left, top, 0.98, 0.95), lettering(whole + layout.choice([".", ",", ""]) + cents, font), ink)
    stamp(inner, (0, 0, dice.uniform(0.5, 1), top * 0.6), word(dice, 3), (40, 40, 40))
    stamp(inner, (0, 0.35, left * 0.8, 0.5), word(dice, 2), (60, 60, 60))
    bars = np.array([[dice.choice([0, 255]) for _ in range(24)]], np.uint8)
    stamp(inner, (0, 0.68, left * 0.8, 0.95), bars, (30, 30, 30))
    return canvas


def ribbon(dice: random.Random, width: float, height: float) -> Pixels:
    """An advertising strip along a rail, with a small picture again and again."""
    canvas, picture = sign(dice, width, height), dice.choice(illustrations())
    step = height / width * dice.uniform(1.2, 4)
    for left in np.arange(0, 1, step):
        stamp(canvas, (left, 0.1, left + height / width * 0.8, 0.9), picture[..., 3].copy(), picture[..., :3].copy())
    return canvas


def sign(dice: random.Random, width: float, height: float) -> Pixels:
    """A plain sign or strip with words, which is neither a pack nor a price tag."""
    paper = colour(dice)
    canvas, ink = filled(width, height, paper), against(paper, colour(dice))
    columns, rows = max(1, round(width / height / 4)), 1 if width > 3 * height else dice.randint(1, 3)
    text = word(dice, 2)
    for column in range(columns):
        for row in range(rows):
            place = ((column + 0.1) / columns, (row + 0.25) / rows, (column + 0.9) / columns, (row + 0.75) / rows)
            stamp(canvas, place, text if rows == 1 else word(dice), ink)
    return canvas
