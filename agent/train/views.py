"""Pairs of pictures of one drawn product: as it stands on a shelf, and as a catalogue shows it."""

import random

import cv2
import numpy as np

import camera
import packs
import tags
from material import Pixels, resized
from packs import Pack
from paint import colour, filled, grey, lit, part, shaded
from scene import dimmed, drape, paste

SIDE = 128


def with_flank(product: Pack, face: Pixels, mask: Pixels, dice: random.Random, most: float) -> tuple[Pixels, Pixels]:
    """A box as seen from above and aside. Its top and side take at most `most` of its front's size."""
    if product.form not in packs.ANGULAR:
        return face, mask
    height, width = mask.shape
    aside, above = (int(dice.uniform(0, most) * side) * (dice.random() < 0.6) for side in (width, height))
    is_left, skew = dice.random() < 0.5, dice.uniform(0, 0.05) * height
    canvas = np.zeros((height + above, width + aside, 3), np.uint8)
    near, far, shift = (aside, 0, aside) if is_left else (width, width + aside, 0)
    flank = np.maximum(product.side, 2)
    drape(
        canvas,
        dimmed(flank, 0.75),
        [(far, 0), (near, above), (near, above + height), (far, height + above - skew - above / 2)],
    )
    drape(canvas, flank, [(aside - shift, 0), (aside - shift + width, 0), (shift + width, above), (shift, above)])
    paste(canvas, np.maximum(face, 1), shift, above)
    return canvas, (canvas[..., 0] > 0).astype(np.uint8)


def pack_shot(product: Pack, dice: random.Random) -> Pixels:
    """The product on white, cut to its outline. Some shots show a badge that the pack on the shelf lacks."""
    face, mask = packs.handled(product, dice, 0.35)
    if dice.random() < 0.25:
        face, left, top = face.copy(), dice.uniform(0, 0.7), dice.choice([0, 0.8, dice.random() * 0.8])
        view = part(face, (left * dice.randrange(2), top, left + 0.3, top + dice.uniform(0.1, 0.22)))
        view[:] = tags.sign(dice, view.shape[1], view.shape[0])
    if dice.random() < 0.4:
        face, mask = with_flank(product, face, mask, dice, 0.25)
    canvas = filled(face.shape[1], face.shape[0], (255, 255, 255))
    paste(canvas, dimmed(face, dice.uniform(0.92, 1.12)), 0, 0, mask)
    margin = [int(abs(dice.gauss(0, 0.02)) * side) for side in mask.shape]
    framed = cv2.copyMakeBorder(
        canvas, margin[0], margin[0], margin[1], margin[1], cv2.BORDER_CONSTANT, value=(255, 255, 255)
    )
    detail = dice.choice([SIDE, SIDE, dice.randint(60, SIDE)])
    # Many pack shots are made from the printer's file, whose colours are not quite those of the print.
    mix = np.eye(3) + np.array([dice.gauss(0, 0.035) for _ in range(9)]).reshape(3, 3)
    framed = cv2.transform(framed, mix / mix.sum(1, keepdims=True))
    return resized(resized(np.asarray(framed), detail, detail), SIDE, SIDE)


def on_shelf(product: Pack, neighbours: list[Pack], dice: random.Random) -> Pixels:
    """The product between its neighbours, in a box that fits as loosely as the finder's do."""
    face, mask = with_flank(product, *packs.handled(product, dice, 1.3), dice, dice.choice([0, 0.12, 0.3]))
    height, width = mask.shape
    left, top = width // 3, height // 3
    canvas = filled(width + 2 * left, height + 2 * top, shaded(grey(dice, 20, 230), dice.uniform(0.3, 1)))
    for side in (dice.uniform(-0.4, 0.4), -1, 1):
        other, is_behind = dice.choice([product, *neighbours]), abs(side) < 1
        if dice.random() < 0.8:
            light = dice.uniform(0.3, 0.8) if is_behind else 1
            paste(
                canvas,
                dimmed(other.face, light),
                left + side * width,
                top - is_behind * dice.uniform(0, 0.2) * height,
                other.mask,
            )
    paste(canvas, face, left, top, mask)
    is_soft = product.form in packs.SOFT
    if is_soft and dice.random() < 0.4:
        other = dice.choice([product, *neighbours])
        paste(canvas, other.face, left + dice.choice([-1, 1]) * width * dice.uniform(0.75, 0.95), top, other.mask)
    hidden = dice.choice([0, 0, 0.15, 0.4]) * dice.random()
    rail = int(top + height * (1 - hidden))
    canvas[rail:] = dice.choice([grey(dice, 20, 250), colour(dice)])
    if dice.random() < 0.15:
        fence = canvas[rail - int(height * dice.uniform(0.1, 0.25)) : rail]
        fence[:, :: dice.randint(9, 40)] = fence[:3] = grey(dice, 100, 250)
    down = np.linspace(1.2, -0.2, len(canvas), dtype=np.float32).clip(0, 1)[:, None]
    canvas = lit(canvas, 1 - dice.uniform(0, 0.7) * down ** dice.uniform(1, 4))
    box = np.array([left, top, left + width, rail - dice.choice([0, 1]) * (rail - top - height) * 0.5], np.float64)
    box += np.array([dice.gauss(0, 0.04) for _ in range(4)]) * (width, height, width, height)
    if dice.random() < 0.3:
        edge = dice.choice([0, 1, 1, 2])
        box[edge] += (1 if edge < 2 else -1) * dice.uniform(0, 0.3) * (width, height)[edge % 2]
    corners = box[[0, 1, 2, 1, 2, 3, 0, 3]].reshape(4, 2)
    lean = dice.gauss(0, 0.13 if is_soft else 0.05)
    middle = corners.mean(0)
    corners = (corners - middle) @ np.array([[np.cos(lean), -np.sin(lean)], [np.sin(lean), np.cos(lean)]]) + middle
    corners += np.array([dice.gauss(0, 0.05 if is_soft else 0.03) for _ in range(8)]).reshape(4, 2) * (width, height)
    square = np.array([(0, 0), (SIDE, 0), (SIDE, SIDE), (0, SIDE)], np.float32)
    warp = cv2.getPerspectiveTransform(corners.astype(np.float32), square)
    seen = cv2.warpPerspective(canvas, warp, (SIDE, SIDE), borderMode=cv2.BORDER_REPLICATE)
    if dice.random() < 0.1:
        seen = cv2.blur(seen, dice.choice([(dice.randint(4, 18), 1), (1, dice.randint(4, 10))]))
    return camera.developed(np.asarray(seen), dice, 0.36)


def family(dice: random.Random, flavours: int) -> list[tuple[Pixels, Pixels]]:
    """For each flavour of a new family: a view on a shelf, and its picture, which may be a crop or outdated."""
    number, form = dice.getrandbits(40), packs.any_form(dice)
    products = [packs.pack(number, flavour, form, 150) for flavour in range(flavours)]
    is_taught, change = dice.random() < 0.12, dice.uniform(0.05, 0.4) * (dice.random() < 0.35)
    pictured = [packs.pack(number, flavour, form, 150, change) for flavour in range(flavours)] if change else products
    pictures = [on_shelf(each, products, dice) if is_taught else pack_shot(each, dice) for each in pictured]
    return [(on_shelf(each, products, dice), picture) for each, picture in zip(products, pictures, strict=True)]
