"""Invented products. Those of one family share a layout, and differ as flavours do."""

import random
from dataclasses import dataclass

import cv2
import numpy as np

import material
from material import Colour, Pixels, resized, word
from paint import WHOLE, Place, against, blob, clouds, colour, filled, grey, lit, part, polygon, shaded, stamp

# For each form: how often it occurs, and the ranges of its height in cm and of its width divided by its height.
FORMS = {
    "box": (23, (10, 30), (0.4, 1.05)),
    "flat": (12, (4, 13), (1.1, 3.6)),
    "slab": (8, (2.4, 5), (2.8, 6.5)),
    "tub": (11, (4, 9), (1.4, 3.0)),
    "bag": (21, (13, 32), (0.5, 1.1)),
    "pillow": (7, (4, 14), (1.1, 3.6)),
    "bottle": (15, (16, 33), (0.22, 0.45)),
    "can": (8, (8, 24), (0.28, 0.9)),
    "jar": (7, (8, 18), (0.5, 1.0)),
    "cup": (7, (6, 13), (0.8, 1.7)),
    "carton": (5, (16, 25), (0.3, 0.5)),
    "tube": (2, (13, 20), (0.25, 0.4)),
}
ROUND = ("bottle", "can", "jar", "cup", "tube")
SOFT = ("bag", "pillow")
ANGULAR = ("box", "flat", "slab", "carton")
LIDDED = ("can", "jar", "cup", "tub")
LOW = ("flat", "slab", "pillow", *LIDDED)


@dataclass(frozen=True)
class Pack:
    """A product as seen from the front."""

    form: str
    width_cm: float
    height_cm: float
    face: Pixels
    mask: Pixels
    side: Pixels
    top: Pixels
    # The outline of its lid: 2 is a circle, 8 nearly a rectangle.
    squareness: float


def any_form(dice: random.Random) -> str:
    """A form, by how often it occurs."""
    return dice.choices(list(FORMS), [each[0] for each in FORMS.values()])[0]


def illustrate(canvas: Pixels, place: Place, layout: random.Random, choice: random.Random) -> None:
    """Paints a photo of food or a heap of illustrations."""
    mask, is_photo, heap = blob(layout), layout.random() < 0.55, layout.choice([1, 1, 3, 6])
    if is_photo:
        photo = material.piece(choice, choice.choice(material.groceries()), 0.2, 0.7)
        stamp(canvas, place, mask, np.asarray(cv2.convertScaleAbs(photo, alpha=choice.uniform(1.1, 1.7))))
        return
    picture, view, size = choice.choice(material.illustrations()), part(canvas, place), heap**-0.35
    for _ in range(heap):
        left, top = choice.uniform(0, 1 - size), choice.uniform(0, 1 - size)
        stamp(view, (left, top, left + size, top + size), picture[..., 3].copy(), picture[..., :3].copy())


def ground(canvas: Pixels, layout: random.Random, second: Colour, accent: Colour) -> None:
    """Paints gradients, waves, stripes and bands."""
    if layout.random() < 0.45:
        stamp(
            canvas,
            WHOLE,
            np.array([[layout.choice([0, 0, 120, 255]) for _ in range(2)] for _ in range(3)], np.uint8),
            second,
        )
    for tone in (second, accent, shaded(second, 0.7))[: layout.randint(0, 3)]:
        kind, at, span = layout.randrange(5), layout.uniform(0.1, 0.9), layout.uniform(0.05, 0.3)
        if kind < 2:
            phase, pace, end = layout.uniform(0, 6), layout.uniform(0, 7), layout.randrange(2)
            wave = [(x / 12, at + span / 2 * float(np.sin(phase + pace * x / 12))) for x in range(13)]
            polygon(canvas, [*wave, (1, end), (0, end)], tone)
        elif kind == 2:
            part(canvas, (0, at - span / 2, 1, at + span / 2))[:] = tone
        elif kind == 3:
            part(canvas, (at - span / 2, 0, at + span / 2, 1))[:] = tone
        else:
            for step in range(-8, 12, 2):
                polygon(canvas, [(step / 10, 0), (step / 10 + span / 3, 0), (at * step / 4, 1)], tone)


def headline(canvas: Pixels, place: Place, layout: random.Random, text: Pixels, plate: Colour, ink: Colour) -> None:
    """Paints a word, often on a plate, and sometimes with a shadow or at a slant."""
    left, top, right, bottom = place
    mask, slant = blob(layout), layout.choice([0, 0, 0, 0.3, 0.7])
    if layout.random() < 0.55:
        stamp(canvas, (left - 0.06, top - 0.04, right + 0.06, bottom + 0.04), mask, plate)
    under = part(canvas, place).mean((0, 1))
    ink = against((int(under[0]), int(under[1]), int(under[2])), ink)
    if slant:
        height, width = text.shape
        shear = np.array([[1, 0, 0], [-slant * height / width, 1, slant * height]])
        text = np.asarray(cv2.warpAffine(text, shear, (width, int(height * (1 + slant)))))
    if layout.random() < 0.3:
        stamp(canvas, (left + 0.01, top + 0.01, right + 0.015, bottom + 0.015), text, against(ink, plate))
    stamp(canvas, place, text, ink)


class Edition(random.Random):
    """Dice for a new edition of a design. They make the same choices, but move places, sizes and colours a little."""

    def __init__(self, seed: str, change: float) -> None:
        super().__init__(seed)
        self.change, self.drift = change, random.Random(f"{seed} {change}")

    def uniform(self, a: float, b: float) -> float:
        return min(b, max(a, super().uniform(a, b) + self.drift.gauss(0, self.change) * (b - a)))


def artwork(family: int, flavour: int, width: int, height: int, change: float) -> Pixels:
    """The print on a pack. All draws from `layout` are the same for each flavour."""
    layout, own = Edition(f"print {family}", 0), random.Random(f"{family} {flavour}")
    tones = [(colour(layout), colour(own))[layout.random() < odds] for odds in (0.45, 0.35, 0.8)]
    canvas = filled(width, height, tones[0])
    real = layout.random()
    if real < 0.2:
        if real < 0.13:
            photo = material.piece(layout, layout.choice(material.prints()), 0.75, 1)
        else:
            photo = material.piece(layout, layout.choice(material.real_shelves())[0], 0.05, 0.13)
        canvas = resized(photo[..., layout.sample(range(3), 3)].copy(), width, height)
    else:
        layout.change = change
        ground(canvas, layout, tones[1], tones[2])
        is_wide = width > 1.3 * height and layout.random() < 0.7
        for _ in range(layout.choice([0, 1, 1, 1, 1, 2])):
            x, y = (
                (layout.uniform(0.6, 0.85), 0.55) if is_wide else (layout.uniform(0.3, 0.7), layout.uniform(0.5, 0.8))
            )
            across, down = (
                layout.uniform(0.2, 0.55) / (1 + is_wide * 0.6),
                layout.uniform(0.13, 0.33) * (1 + is_wide * 0.6),
            )
            choice = random.Random((layout.random(), own.random())[layout.random() < 0.6])
            illustrate(canvas, (x - across, y - down, x + across, y + down), layout, choice)
        x, across = (
            (0.33, layout.uniform(0.18, 0.3)) if is_wide else (layout.uniform(0.42, 0.58), layout.uniform(0.2, 0.42))
        )
        y, down = layout.uniform(0.05, 0.35), layout.uniform(0.08, 0.22) * (width / height) ** 0.5
        headline(canvas, (x - across, y, x + across, y + down), layout, word(layout), colour(layout), colour(layout))
        for _ in range(layout.randint(0, 4)):
            left, top = layout.uniform(0.05, 0.5), layout.uniform(0.3, 0.93)
            place = (left, top, left + layout.uniform(0.2, 0.45), top + layout.uniform(0.025, 0.06))
            stamp(canvas, place, word(layout, 2), against(tones[0], colour(layout)))
    y, across = layout.uniform(0.3, 0.8), layout.uniform(0.18, 0.4)
    place = (0.5 - across, y, 0.5 + across, y + layout.uniform(0.06, 0.14))
    headline(canvas, place, layout, word(own, layout.randint(1, 2)), tones[2], colour(layout))
    for _ in range(layout.randint(0, 2)):
        left, top, size = layout.choice([0.03, 0.75]), layout.uniform(0, 0.85), layout.uniform(0.1, 0.22)
        badge = (left, top, left + size, top + size * width / height)
        stamp(canvas, badge, blob(layout), colour(layout))
        stamp(part(canvas, badge), (0.15, 0.3, 0.85, 0.7), word(layout), colour(layout))
    return canvas


def mislead(art: Pixels, dice: random.Random) -> None:
    """Adds print that looks like a pack of its own: a panel, a band, framed pictures, or huge letters."""
    height, width = art.shape[:2]
    kind, share, solid = dice.randrange(5), dice.uniform(0.2, 0.5), np.full((1, 1), 255, np.uint8)
    start = dice.choice([0, 1 - share, dice.uniform(0, 1 - share)])
    place: Place = (
        (start, 0, start + share, 1) if width > height * dice.uniform(0.6, 1.3) else (0, start, 1, start + share)
    )
    if kind < 2:
        stamp(art, place, solid, artwork(dice.getrandbits(40), 0, 64, 64, 0))
    elif kind == 2:
        view = part(art, place)
        view[:] = colour(dice)
        headline(view, (0.1, 0.25, 0.9, 0.75), dice, word(dice), colour(dice), colour(dice))
    elif kind == 3:
        inset, count, top = artwork(dice.getrandbits(40), 0, 48, 64, 0), dice.randint(1, 3), dice.uniform(0.1, 0.5)
        cv2.rectangle(inset, (0, 0), (47, 63), colour(dice), 3)
        for at in range(count):
            stamp(art, ((at + 0.18) / count, top, (at + 0.82) / count, top + 0.45), solid, inset)
    elif width > height:
        headline(art, (0.06, 0.15, 0.94, 0.4 + share), dice, word(dice), colour(dice), colour(dice))
    else:
        headline(art, (start, 0.1, start + share, 0.9), dice, np.rot90(word(dice)).copy(), colour(dice), colour(dice))


def outline(form: str, dice: random.Random) -> tuple[list[float], list[float]]:
    """Heights from the top, and the pack's width at each of them, as shares."""
    between = dice.uniform
    if form == "bottle":
        neck, start = between(0.25, 0.6), between(0.06, 0.25)
        return [0, start, start + between(0.05, 0.25), 0.7, 0.96, 1], [neck, neck, 1, between(0.82, 1), 1, 0.85]
    if form == "jar":
        lid = between(0.7, 1)
        return [0, 0.14, 0.16, 0.26, 0.95, 1], [lid, lid, lid * 0.93, 1, 1, 0.85]
    if form in ("cup", "tube"):
        return [0, 0.1, 0.12, 1], [1, 1, 0.94, between(0.6, 0.85)]
    if form == "tub":
        rim, foot = between(0.08, 0.28), between(0.75, 0.95)
        return [0, rim, rim + 0.02, 0.9, 1], [1, 1, 0.95, foot, foot - 0.06]
    if form in SOFT:
        return [0, 0.08, 0.3, 0.7, 0.92, 1], [
            between(0.8, 1),
            between(0.85, 1),
            between(0.88, 1),
            1,
            0.95,
            between(0.85, 1),
        ]
    return [0, 0.03, 0.97, 1], [0.85, 1, 1, 0.85] if form == "can" else [1, 1, 1, 1]


def pack(family: int, flavour: int, form: str, side: int, change: float = 0) -> Pack:
    """Draws a product with `side` pixels on its longer side. A `change` of up to 0.4 gives another edition of it."""
    dice = random.Random(f"shape {family}")
    height_cm, aspect = dice.uniform(*FORMS[form][1]), dice.uniform(*FORMS[form][2])
    width, height = round(side * min(1, aspect)), round(side / max(1, aspect))
    face = art = artwork(family, flavour, width, height, change)
    if dice.random() < 0.35:
        mislead(art, dice)
    top = resized(art, 64, 48)
    body = tuple(int(each) for each in np.median(art[::8, ::8], (0, 1)))
    tone: Colour = (body[0], body[1], body[2])
    if form in ("bottle", "jar"):
        content = dice.choice([tone, tone, colour(dice), shaded(colour(dice), 0.4), grey(dice, 20, 230)])
        face, label = filled(width, height, content), (0, dice.uniform(0.2, 0.45), 1, dice.uniform(0.6, 0.97))
        stamp(face, label, np.full((1, 1), 255, np.uint8), art)
        part(face, (0, 0, 1, dice.uniform(0.06, 0.17)))[:] = dice.choice([tone, colour(dice)])
    elif form in ("tub", "cup", "slab") and dice.random() < 0.7:
        # Mostly pale plastic, on which little parts one pack from the next.
        plastic, margin = (
            dice.choice([tone, grey(dice, 200, 255), grey(dice, 200, 255)]),
            dice.choice([0, 0, 0.1, 0.25]),
        )
        face, rim = filled(width, height, plastic), dice.uniform(0.08, 0.3)
        band = (margin, rim, 1 - margin, dice.uniform(0.75, 1))
        stamp(face, band, dice.choice([blob(dice), np.full((1, 1), 255, np.uint8), word(dice)]), art)
        if form != "slab":
            part(face, (0, 0, 1, rim))[:] = dice.choice([plastic, tone, colour(dice)])
            stamp(face, (0, rim, 1, rim + 0.1), np.array([[dice.randint(30, 170)], [0]], np.uint8), (0, 0, 0))
    elif form in ("can", "cup", "tub", "carton") and dice.random() < 0.8:
        lid = dice.choice([grey(dice, 130, 240), colour(dice), shaded(tone, 1.2)])
        part(face, (0, 0, 1, dice.uniform(0.03, 0.2)))[:] = lid
        if form == "carton":
            cv2.circle(face, (width // 2, height // 10), width // 6, colour(dice), -1, cv2.LINE_AA)
    across = np.linspace(-1, 1, width, dtype=np.float32)[None]
    if form in (*ROUND, "tub"):
        columns = ((np.arcsin(across * 0.9) / np.arcsin(0.9) + 1) * (width - 1) / 2).astype(int)[0]
        face = lit(np.ascontiguousarray(face[:, columns]), 1 - dice.uniform(0.15, 0.5) * np.abs(across) ** 3)
    widths = np.interp(np.linspace(0, 1, height), *outline(form, dice))
    mask = (np.abs(across) <= widths[:, None] + 1e-3).astype(np.uint8) * 255
    flank = filled(32, 64, tone)
    stamp(flank, (0.1, 0.1, 0.9, dice.uniform(0.3, 0.9)), np.full((1, 1), dice.choice([60, 255]), np.uint8), art)
    if dice.random() < (0.8 if form in ("can", "jar") else 0.2):
        top[:] = face[1, width // 2]
    squareness = dice.choice([2, 3, 5, 8]) if form == "tub" else 2
    return Pack(form, height_cm * aspect, height_cm, face, mask, flank, top, squareness)


def handled(product: Pack, dice: random.Random, strength: float = 1) -> tuple[Pixels, Pixels]:
    """The face and mask of one pack on a shelf: a bag is crumpled, a bottle is turned, and both shine."""
    face, mask = product.face, product.mask
    height, width = mask.shape
    if product.form in ROUND or (product.form == "tub" and product.squareness == 2):
        turn = 0.22 if product.form in ("cup", "tub") else 0.09
        face = np.roll(face, int(dice.gauss(0, turn * strength) * width), 1)
        streak = np.exp(-(((np.linspace(-1, 1, width) - dice.uniform(-0.6, 0.6)) / 0.08) ** 2)).astype(np.float32)
        shine = streak[None] * (0.5 + clouds(dice, width, height, 2, 6)) * dice.uniform(0, 150) * strength
        return lit(face, np.ones((1, 1), np.float32), shine), mask
    if product.form not in SOFT:
        return face, mask
    x, y = np.meshgrid(np.arange(width, dtype=np.float32), np.arange(height, dtype=np.float32))
    amount = dice.uniform(0.02, 0.075) * strength
    x = x + (clouds(dice, width, height, 3, 4) + (x / width - 0.5)) * amount * width
    y = y + (clouds(dice, width, height, 4, 3) + (y / height - 0.5)) * amount * height
    folds = clouds(dice, width, height, dice.randint(3, 9), dice.randint(3, 9))
    shine = (0.1 - np.abs(folds - 0.3)).clip(0) * (clouds(dice, width, height, 4, 4) - 0.1) * dice.uniform(0, 4000)
    bulge = 1 - dice.uniform(0, 1.6) * strength * (y / height - 0.35) ** 2
    face = np.asarray(cv2.remap(face, x, y, cv2.INTER_LINEAR, borderMode=cv2.BORDER_REPLICATE))
    face = lit(face, bulge + folds * dice.uniform(0.03, 0.2) * strength, shine * strength)
    return face, np.asarray(cv2.remap(mask, x, y, cv2.INTER_NEAREST))
