"""Price tags of many layouts and currencies, in grey, as small and blurred as a photo of a shelf has them."""

import random
from dataclasses import dataclass

import cv2
import numpy as np

from material import ROOT, Boxes, Pixels, lettering, piece, prints, resized, word
from numerals import HEIGHT, number
from paint import clouds

STYLES = 4000
# The height of a tag's face in pixels, before the camera sees it.
FACE = 72
CURRENCIES = ("€", "€", "$", "£", "kr", "zł", "Kč", "CHF", "R$", "Ft", "¥", "฿", "*", "ea", "₩")


@dataclass
class PriceTag:
    """A tag with some of its surroundings. `box` is around the price, in shares of the picture."""

    picture: Pixels
    box: Boxes
    whole: str
    cents: str


def put(canvas: Pixels, mask: Pixels, place: tuple[float, float, float, float], ink: int) -> None:
    """Paints through a mask at left, top, width and height in pixels. What does not fit is cut off."""
    left, top = max(0, round(place[0])), max(0, round(place[1]))
    alpha = resized(mask, place[2], place[3])
    view = canvas[top : top + alpha.shape[0], left : left + alpha.shape[1]]
    view[:] = view + (ink - view.astype(np.float32)) * alpha[: view.shape[0], : view.shape[1]] / 255


def amount(dice: random.Random) -> tuple[str, str]:
    """The whole part and the cents of a price. Most cents are random, so that guessing does not pay."""
    has_cents = dice.random() < 0.78
    digits = dice.choices([1, 2, 3, 4, 5], [30, 48, 19, 3, 0] if has_cents else [6, 27, 45, 17, 5])[0]
    whole = dice.randrange(10 ** (digits - 1) - (digits == 1 and has_cents), 10**digits)
    cents = dice.choice([dice.randrange(100), 10 * dice.randrange(10) + dice.choice([0, 0, 5, 9, 9])])
    return str(whole), f"{cents:02}" if has_cents else ""


def typeset(dice: random.Random, whole: str, cents: str) -> tuple[Pixels, int, int]:
    """The mask of a price with its currency, and the columns at which its digits begin and end."""
    style, line, right = dice.randrange(STYLES), np.zeros((HEIGHT + 8, 640), np.uint8), 10

    def add(mask: Pixels, size: float, drop: float) -> None:
        nonlocal right
        width = mask.shape[1] * size * HEIGHT / mask.shape[0]
        put(line, mask, (right, drop * (1 - size) * HEIGHT, width, size * HEIGHT), 255)
        right += round(width) + dice.randint(0, 6)

    font, side = dice.randrange(12), dice.random()
    currency = lettering(dice.choice(CURRENCIES), font)
    point = dice.choice([(lettering(".", font), 0.25, 1.03), (lettering(",", font), 0.38, 1.25)])
    if side < 0.17:
        add(currency, dice.uniform(0.35, 1), dice.choice([0, 1]))
    begin = right
    if len(whole) > 3 and dice.random() < 0.6:
        add(number(whole[:-3], style), 1, 0)
        add(*dice.choice([point, point, (np.zeros((4, 1), np.uint8), 1, 0)]))
        whole = whole[-3:]
    add(number(whole, style), 1, 0)
    behind = right
    if cents:
        size, drop = dice.choices([(dice.uniform(0.32, 0.75), 0.0), (dice.uniform(0.5, 0.75), 1), (1, 0)], [7, 1, 3])[0]
        if size == 1 or dice.random() < 0.15 + 0.6 * drop:
            add(*point)
            right = dice.choice([right, behind]) if size < 0.65 and not drop else right
        add(number(cents, style), size, drop or dice.uniform(0, 0.15))
        if size < 0.6 and not drop and dice.random() < 0.25:
            mask, height = dice.choice([(currency, 15), (word(dice), 9), (np.full((1, 1), 255, np.uint8), 3)])
            put(line, mask, (behind + 2, 33, (right - behind) * dice.uniform(0.5, 1), height), 255)
    end = right
    if not cents and side < 0.7 and dice.random() < 0.5:
        # A dash for no cents, or a sign of some script with many strokes.
        strokes = np.kron(
            np.array(dice.choices([0, 255, 255], k=25), np.uint8).reshape(5, 5), np.ones((4, 4), np.uint8)
        )
        add(dice.choice([lettering(",-", font), lettering(".-", font), strokes, strokes]), dice.uniform(0.3, 0.6), 1)
    elif side > 0.8:
        add(currency, dice.uniform(0.3, 0.9), dice.choice([0, 1, 1]))
    slant = dice.choice([0, 0, dice.uniform(0, 0.3)])
    leaning = cv2.warpAffine(line, np.array([[1, -slant, 24 * slant], [0, 1, 0]], float), (right + 8, len(line)))
    return np.asarray(leaning), begin, end


def face(dice: random.Random) -> PriceTag:
    """The printed part of a tag. Its box is in pixels. A few have no price."""
    width, paper = int(FACE * dice.choice([dice.uniform(1.1, 2.3), dice.uniform(1.5, 3.6)])), dice.randint(70, 250)
    canvas, ink = np.full((FACE, width), paper, np.uint8), int(paper * dice.uniform(0.05, 0.55))
    whole, cents = amount(dice) if dice.random() < 0.95 else ("", "")
    mask, begin, end = typeset(dice, whole or "0", cents)
    narrow = dice.uniform(0.55, 1.15)
    zoom = min(FACE * dice.triangular(0.22, 0.8, 0.4) / HEIGHT, 0.95 * width / narrow / mask.shape[1])
    wide, high = mask.shape[1] * zoom * narrow, len(mask) * zoom
    left, top = (width - wide) * dice.choice([1, dice.random()]), (FACE - high) * dice.random() ** 0.7
    row = dice.uniform(0, 5)
    while row < FACE - 5:
        height, kind = min(dice.uniform(5, 17), high * 0.7), dice.random()
        free = [(0.0, left), (left + wide, width)] if whole and top - height < row < top + high else [(0.0, width)]
        start, stop = max(free, key=lambda span: span[1] - span[0])
        if kind < 0.33 and whole:
            # A price by weight, or an old price.
            small, height = typeset(dice, *amount(dice))[0], high * dice.uniform(0.25, 0.65)
        elif kind < 0.5:
            small = np.array([dice.choices([0, 255], k=40)] * 12, np.uint8)
        else:
            small = word(dice, dice.randint(1, 3)) if kind < 0.9 else number(str(dice.getrandbits(36)), 4)
        length = min(stop - start - 2, height * small.shape[1] / len(small) * dice.uniform(0.6, 1.1))
        indent = dice.choice([2, (stop - start - length) * dice.random()])
        put(canvas, 255 - small if dice.random() < 0.07 else small, (start + indent, row, length, height), ink)
        row += height + dice.uniform(1, 9)
    if whole:
        margin = dice.choice([0, 0, 0, dice.randint(2, 12)])
        ground, ink = dice.choice([(ink, paper), (int(paper * 0.8), ink), (250, ink)]) if margin else (paper, ink)
        put(
            canvas,
            np.full((1, 1), 255, np.uint8),
            (left - margin, top - margin, wide + 2 * margin, high + 2 * margin),
            ground,
        )
        put(canvas, mask, (left, top, wide, high), ink)
    elif dice.random() < 0.4:
        discount = lettering(f"{dice.choice(['-', ''])}{5 * dice.randint(2, 14)}%", dice.randrange(100))
        left, wide = left / 3, 1.8 * high
        put(canvas, discount, (left, top, wide, high), ink)
        begin, end = 0, int(wide / zoom / narrow)
    box = [left + begin * zoom * narrow, top, left + end * zoom * narrow, top + HEIGHT * zoom]
    return PriceTag(canvas, np.array(box, np.float32), whole, cents)


def degraded(picture: Pixels, dice: random.Random, scale: float) -> Pixels:
    """The picture at this scale, in uneven light, out of focus or shaken, and as a JPEG."""
    small = resized(picture, picture.shape[1] * scale, len(picture) * scale).astype(np.float32)
    height, width = small.shape
    small *= dice.uniform(0.5, 1.1) * np.exp(clouds(dice, width, height, 3, 4) * dice.uniform(0, 0.4))
    if dice.random() < 0.25:
        small += (clouds(dice, width, height, dice.randint(2, 8), 8) - 0.4).clip(0) * dice.uniform(30, 160)
    soft = cv2.GaussianBlur(small, (0, 0), dice.triangular(0.2, 1.3, 0.4))
    if dice.random() < 0.25:
        shake, x, y = np.zeros((5, 5), np.float32), dice.randint(0, 4), dice.randint(0, 2)
        cv2.line(shake, (x, y), dice.choice([(2, 2), (4 - x, 4 - y)]), (1,))
        soft = cv2.filter2D(soft, -1, shake / shake.sum())
    if dice.random() < 0.4:
        soft = cv2.addWeighted(soft, 2, cv2.blur(soft, (3, 3)), -1, 0)
    noisy = soft + np.random.default_rng(dice.getrandbits(32)).standard_normal(soft.shape, np.float32) * dice.uniform(
        0, 4
    )
    packed = cv2.imencode(".jpg", noisy.clip(0, 255).astype(np.uint8), [cv2.IMWRITE_JPEG_QUALITY, dice.randint(50, 95)])
    return np.asarray(cv2.imdecode(packed[1], cv2.IMREAD_GRAYSCALE))


def price_tag(dice: random.Random, digit_pixels: float) -> PriceTag:
    """A paper tag or an electronic one in its frame, from some angle. Its large digits are at most this high."""
    tag, frame = face(dice), dice.choice([0, dice.randint(2, 18), dice.randint(2, 18)])
    if frame and tag.whole and dice.random() < 0.45:
        # The display lies below its frame, which may touch the last digit, or hide a little of it.
        tag.picture = tag.picture[:, : max(FACE, int(tag.box[2] - (tag.box[3] - tag.box[1]) * dice.uniform(0, 0.13)))]
    if frame and dice.random() < 0.6:
        for edge in (tag.picture[:, -dice.randint(1, 3) :], tag.picture[:, :2], tag.picture[: dice.randint(1, 3)]):
            edge[:] = edge * dice.uniform(0.25, 1)
    tone = dice.choice([dice.randint(170, 255), dice.randint(10, 255)])
    framed = cv2.copyMakeBorder(tag.picture, frame, frame, frame, frame, cv2.BORDER_CONSTANT, value=(tone,))
    height, width = framed.shape
    left, top, right, bottom = (dice.triangular(0, 0.4, 0.1) * height for _ in range(4))
    ground = resized(piece(dice, dice.choice(prints()), 0.2, 0.8)[..., 1], left + width + right, top + height + bottom)
    for _ in range(3):
        ground[dice.randrange(len(ground)) :][: dice.randint(2, 90)] = dice.randint(10, 240)
    shear, roll = dice.gauss(0, 0.08), dice.gauss(0, 0.07)
    warp = np.array([[1, shear, left - shear * height / 2], [roll, 1, top - roll * width / 2]])
    cv2.warpAffine(framed, warp, ground.shape[::-1], ground, borderMode=cv2.BORDER_TRANSPARENT)
    corners = tag.box.reshape(2, 2) + frame
    box = (corners - corners.mean(0) + warp @ [*corners.mean(0), 1]) / ground.shape[::-1]
    picture = degraded(ground, dice, min(1, digit_pixels / float(tag.box[3] - tag.box[1])))
    return PriceTag(picture, box.ravel().astype(np.float32), tag.whole, tag.cents)


def write_test_tags() -> None:
    """Draws the tags for the agent's test in one column, and lists their prices."""
    dice, path = random.Random("test"), ROOT / "agent/tests/price-tags.jpg"
    tags = [price_tag(dice, dice.uniform(8, 24)) for _ in range(120)]
    cv2.imwrite(str(path), np.vstack([resized(tag.picture, 128, 64) for tag in tags]), [cv2.IMWRITE_JPEG_QUALITY, 80])
    path.with_suffix(".txt").write_text("".join(f"{tag.whole or '?'}.{tag.cents}".rstrip(".") + "\n" for tag in tags))


if __name__ == "__main__":
    write_test_tags()
