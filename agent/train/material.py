"""What drawn packs are made of: lettering, illustrations and pieces of openly licensed photos."""

import functools
import json
import os
import random
from pathlib import Path

import cv2
import numpy as np
from numpy.typing import NDArray
from PIL import Image, ImageDraw, ImageFont

Pixels = NDArray[np.uint8]
Boxes = NDArray[np.float32]
Colour = tuple[int, int, int]

ROOT = Path(__file__).resolve().parents[2]
DATA = Path(os.environ.get("DATA", ROOT.parent / "shared/data"))
FONTS = Path("/usr/share/fonts")
FAMILIES = ("dejavu", "spartan", "lobster", "comfortaa", "cabin", "kaushan", "dancing", "leckerli", "liberation")
SYLLABLES = [
    a + b for a in [*"bcdfghjklmnprstvwz", "ch", "st", "kr", "fl", ""] for b in [*"aeiou", "an", "er", "ol", "is"]
]


def read(path: Path) -> Pixels:
    """A picture as RGB."""
    with Image.open(path) as picture:
        return np.array(picture.convert("RGB"))


def resized(picture: Pixels, width: float, height: float) -> Pixels:
    """The picture at a size of at least one pixel, without aliasing."""
    size = max(1, round(width)), max(1, round(height))
    shrinks = size[0] * 1.6 < picture.shape[1] or size[1] * 1.6 < picture.shape[0]
    return np.asarray(cv2.resize(picture, size, interpolation=cv2.INTER_AREA if shrinks else cv2.INTER_LINEAR))


def found(paths: list[Path], what: str) -> list[Path]:
    """The paths in order. Ends the program if there are none."""
    if not paths:
        raise SystemExit(f"{what} not found; agent/train/README.md says what training needs")
    return sorted(paths)


@functools.cache
def fonts() -> list[ImageFont.FreeTypeFont]:
    """Fonts of the families above. Each family is about equally likely."""
    chosen = []
    for family in FAMILIES:
        paths = [path for path in FONTS.rglob("*.[ot]tf") if family in str(path).lower() and "Math" not in path.name]
        chosen += random.Random(0).choices(found(paths, f"the font {family}"), k=12 if len(paths) > 4 else 3)
    return [ImageFont.truetype(str(path), 36) for path in chosen]


@functools.lru_cache(maxsize=20_000)
def lettering(text: str, font: int) -> Pixels:
    """The mask of a text, without a margin."""
    face = fonts()[font % len(fonts())]
    left, top, right, bottom = map(int, face.getbbox(text))
    mask = Image.new("L", (right - left + 2, bottom - top + 2))
    ImageDraw.Draw(mask).text((1 - left, 1 - top), text, font=face, fill=255)
    return np.array(mask)


def word(dice: random.Random, words: int = 1) -> Pixels:
    """The mask of invented words. It is one of 3 000 for each length, so that the cache holds them all."""
    own = random.Random(dice.randrange(3000) * 8 + words)
    text = " ".join("".join(own.choices(SYLLABLES, k=own.randint(2, 4))) for _ in range(words))
    return lettering(own.choice([text.upper(), text.title()]), own.randrange(1000))


@functools.cache
def illustrations() -> list[Pixels]:
    """Plants, food, animals and things from Noto Color Emoji, as RGBA."""
    font = ImageFont.truetype(str(found(list(FONTS.rglob("NotoColorEmoji.ttf")), "Noto Color Emoji")[0]), 109)
    drawn = []
    for code in [*range(0x1F330, 0x1F3C0), *range(0x1F400, 0x1F490), *range(0x1F950, 0x1F9B0)]:
        picture = Image.new("RGBA", (136, 128))
        ImageDraw.Draw(picture).text((0, 0), chr(code), font=font, embedded_color=True)
        if picture.getbbox():
            drawn.append(np.array(picture.crop(picture.getbbox())))
    return drawn


@functools.cache
def groceries() -> list[Pixels]:
    """Photos of fruit and vegetables."""
    packs = {path.name for path in (DATA / "shelves/close-ups/photos").iterdir()}
    paths = found(list((DATA / "photos/grocery-store").glob("*.jpg")), "photos/grocery-store")
    return [read(path) for path in paths if path.stem.rsplit("_", 1)[0] not in packs]


def close_up_products(training: bool) -> list[Path]:
    """The folders of every second product of `close-ups`. One half is for training, the other for measuring."""
    return found(list((DATA / "shelves/close-ups/photos").glob("*")), "shelves/close-ups")[0 if training else 1 :: 2]


@functools.cache
def prints() -> list[Pixels]:
    """Real print: the middles of close-ups and of their pack shots."""
    pieces = []
    for folder in close_up_products(training=True):
        shot = read(DATA / "shelves/close-ups/packshots" / f"{folder.name}.jpg")
        pieces += [shot[30:-8, 76:-66]] * 8
        for path in sorted(folder.glob("*.jpg")):
            photo = read(path)
            height, width = photo.shape[:2]
            middle = photo[height // 4 : height * 3 // 4, width * 3 // 8 : width * 5 // 8]
            pieces.append(np.asarray(cv2.convertScaleAbs(middle, alpha=245 / max(1.0, np.percentile(middle, 98)))))
    return pieces


@functools.cache
def real_shelves() -> list[tuple[Pixels, Boxes]]:
    """The photos 1 to 95 of `gaps`, with the boxes of their gaps. The later ones are for measuring."""
    folder = DATA / "shelves/gaps"
    truth = json.loads((folder / "truth.json").read_text())
    names = sorted(name for name in truth if int(Path(name).stem.split("-")[1]) <= 95)
    boxes = [np.array([each["box"] for each in truth[name]["objects"]], np.float32).reshape(-1, 4) for name in names]
    return [(read(folder / "photos" / name), gaps) for name, gaps in zip(names, boxes, strict=True)]


def piece(dice: random.Random, photo: Pixels, least: float, most: float) -> Pixels:
    """A random part of a photo, whose sides are between these shares of the photo's."""
    share = dice.uniform(least, most)
    height, width = (max(2, int(side * share)) for side in photo.shape[:2])
    top, left = dice.randint(0, photo.shape[0] - height), dice.randint(0, photo.shape[1] - width)
    return photo[top : top + height, left : left + width]
