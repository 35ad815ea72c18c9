"""Draws a shelf in depth, with the boxes of its packs, price tags and gaps.

The fronts of all packs are parallel to the picture, and what is deeper shrinks towards the eye. Turning the camera is
then one perspective warp of the whole picture, which `camera.py` does.
"""

import random
from dataclasses import dataclass

import cv2
import numpy as np

import material
import packs
import poses
import tags
from material import Boxes, Colour, Pixels, resized
from packs import Pack
from paint import clouds, colour, filled, grey, lit, shaded

PACK, TAG, GAP = range(3)
# The class of boxes in which the detector is neither right nor wrong about packs, such as a pack that is mostly hidden.
DOUBT = 3
Box = tuple[float, float, float, float]


@dataclass
class Scene:
    """A picture with boxes in pixels, and the class of each box."""

    picture: Pixels
    boxes: Boxes
    classes: list[int]


@dataclass
class Placed:
    """A pack on a board."""

    product: Pack
    # Its box if it stood at the shelf's front.
    box: Box
    depth: float
    thickness: float
    degrees: float
    is_facing: bool
    # Packs are drawn in this order.
    order: tuple[float, float, int]


def paste(canvas: Pixels, picture: Pixels, left: float, top: float, mask: Pixels | None = None) -> None:
    """Copies the part of a picture that falls on the canvas."""
    x, y = round(left), round(top)
    x0, y0 = max(0, x), max(0, y)
    x1, y1 = min(canvas.shape[1], x + picture.shape[1]), min(canvas.shape[0], y + picture.shape[0])
    if x1 > x0 and y1 > y0:
        cut = np.s_[y0 - y : y1 - y, x0 - x : x1 - x]
        if mask is None:
            canvas[y0:y1, x0:x1] = picture[cut]
        else:
            cv2.copyTo(picture[cut], mask[cut], canvas[y0:y1, x0:x1])


def drape(canvas: Pixels, picture: Pixels, corners: list[tuple[float, float]]) -> None:
    """Warps a picture onto four corners, clockwise from its top left one."""
    points = np.array(corners, np.float32)
    low, size = np.floor(points.min(0)), np.ceil(np.ptp(points, axis=0)).astype(int) + 1
    if size.min() < 3:
        return
    height, width = picture.shape[:2]
    warp = cv2.getPerspectiveTransform(
        np.array([(0, 0), (width, 0), (width, height), (0, height)], np.float32), points - low
    )
    mask = np.zeros(size[::-1], np.uint8)
    cv2.fillConvexPoly(mask, (points - low).round().astype(np.int32), (255,))
    warped = cv2.warpPerspective(picture, warp, size.tolist(), borderMode=cv2.BORDER_REPLICATE)
    paste(canvas, np.asarray(warped), low[0], low[1], mask)


def dimmed(picture: Pixels, factor: float) -> Pixels:
    """The picture in more or less light."""
    return np.asarray(cv2.convertScaleAbs(picture, alpha=factor))


class Compartment:
    """The room above one shelf board. All lengths are pixels at the shelf's front."""

    def __init__(self, shop: "Shop", left: int, top: int, width: int, height: int) -> None:
        self.shop, self.dice, self.width, self.height = shop, shop.dice, width, height
        self.eye = shop.eye[0] - left, shop.eye[1] - top
        self.canvas = shop.wall[top : top + height, left : left + width].copy()
        self.found: list[tuple[Box, int]] = []
        # Where price tags belong, from the left.
        self.runs: list[float] = []
        # Signs and the fronts of cardboard trays, each with the product behind it.
        self.cards: list[tuple[Pack, Box]] = []
        self.standing: list[Placed] = []

    def at(self, x: float, y: float, depth: float) -> tuple[float, float]:
        """Where a point at this depth appears."""
        shrink = self.shop.distance / (self.shop.distance + depth)
        return self.eye[0] + (x - self.eye[0]) * shrink, self.eye[1] + (y - self.eye[1]) * shrink

    def seen(self, box: Box, depth: float) -> Box:
        """Where a box at this depth appears."""
        return (*self.at(box[0], box[1], depth), *self.at(box[2], box[3], depth))

    def stock(self) -> None:
        """Fills the board with runs of equal packs, and leaves gaps."""
        dice, shop = self.dice, self.shop
        x, form, family = dice.uniform(-6, 2) * shop.cm, dice.choice(shop.forms), dice.getrandbits(40)
        while x < self.width - 3 * shop.cm:
            if dice.random() < 0.5:
                form, family = dice.choice([form, form, *shop.forms]), dice.getrandbits(40)
            product = packs.pack(family, dice.randrange(99), form, int(min(200, max(64, 22 * shop.cm))))
            height = min(product.height_cm * shop.cm, self.height * random.Random(family).uniform(0.8, 0.99))
            if form not in packs.LOW and shop.is_dense:
                height = max(height, self.height * random.Random(family).uniform(0.6, 0.9))
            width, count = height * product.width_cm / product.height_cm, dice.choice([1, 1, 2, 2, 2, 3, 3, 4, 6])
            self.runs.append(x + dice.choice([0, width * count * 0.3]))
            if dice.random() < shop.emptiness:
                end = x + max(width * min(count, 3), 7 * shop.cm)
                if self.found and self.found[-1][0][2] == x:
                    x = self.found.pop()[0][0]
                self.found.append(((x, 0, end, self.height), GAP))
                x = end
            else:
                x = self.run(product, x, width, height, count)

    def run(self, product: Pack, x: float, width: float, height: float, count: int) -> float:
        """Places equal packs beside, on and behind each other. Returns where they end."""
        dice, shop = self.dice, self.shop
        is_soft = product.form in packs.SOFT
        stacks = product.form in (*packs.LOW, "box") and dice.random() < 0.85
        levels = max(1, min(dice.randint(3, 8), int(self.height * 0.97 / height))) if stacks else 1
        lift = self.height - height - shop.cm if is_soft and shop.has_hooks and levels == 1 else 0
        thickness = width if product.form in packs.ROUND else dice.uniform(4, 10) * shop.cm
        space = dice.uniform(-0.1, 0.03) if is_soft else dice.choice([0, 0.01, 0.02, 0.05, 0.12])
        lean, overlap = 0.0, 0
        if product.form in ("tub", "slab"):
            thickness = width * dice.uniform(0.55, 1)
        elif levels == 1 and product.form not in packs.ROUND and dice.random() < 0.25 * shop.mess:
            # Shingled: each pack hides a part of its left or its right neighbour.
            space, lean, overlap = -dice.uniform(0.1, 0.45), dice.gauss(0, 7), dice.choice([-1, 1])
        if dice.random() < shop.trayed and lift <= 0:
            high, end = height * dice.uniform(0.15, 0.55), x + count * width * (1.02 + space)
            for level in range(dice.choice([1, max(1, levels - 1)]) if height > 6 * shop.cm else 1):
                self.cards.append(
                    (product, (x, self.height - level * height - high, end, self.height - level * height))
                )
        elif dice.random() < 0.06:
            left, high = x + dice.uniform(0, width), dice.uniform(4, 9) * shop.cm
            top = dice.choice([0, self.height - high])
            self.cards.append((product, (left, top, left + high * dice.uniform(1, 3), top + high)))
        sway = shop.mess * (5 * min(1, height / width * 1.5) if is_soft else 1.2 if levels > 1 else 0.7)
        for _ in range(count):
            depth = abs(dice.gauss(0, shop.mess * 2 * shop.cm))
            if overlap:
                depth = 0
            elif dice.random() < 0.18 * shop.mess:
                depth += thickness * dice.choice([1, 1, 2])
            tall = height * (dice.uniform(1 - 0.2 * shop.mess, 1) if is_soft else 1)
            for behind in range(dice.choice([1, 2, 3, 3] if levels < 3 else [1, 2])):
                deep = depth + behind * thickness * 1.05
                for level in range(max(1, levels - dice.choice([0, 0, 0, 0, 1, 1, 2]))):
                    left = x + dice.gauss(0, shop.mess * width * (0.03 + 0.05 * behind))
                    bottom = self.height - max(0, lift) - level * tall * (0.85 if is_soft else 1)
                    box = (left, bottom - tall, left + width, bottom)
                    order = (-deep // shop.cm, overlap * x or -abs(x - self.eye[0]), level)
                    self.standing.append(
                        Placed(product, box, deep, thickness, dice.gauss(lean, sway), behind == 0, order)
                    )
            x += width * (1 + space + dice.uniform(0, 0.05) * shop.mess)
        return x + dice.uniform(0, 1.5) * shop.cm * shop.mess

    def boards(self) -> None:
        """Draws the board below, the underside of the one above, and the walls at the sides."""
        deep, width, height = 45 * self.shop.cm, self.width, self.height
        for (a, b), light in [
            (((0, 0), (0, height)), 0.5),
            (((width, 0), (width, height)), 0.5),
            (((0, 0), (width, 0)), 0.55),
            (((0, height), (width, height)), 1.0),
        ]:
            drape(self.canvas, dimmed(self.shop.board, light), [self.at(*a, deep), self.at(*b, deep), b, a])

    def body(self, pack: Placed, light: float) -> None:
        """Draws the top and the side that the eye sees of an angular pack."""
        left, top, right, bottom = pack.box
        near, far, edge = pack.depth, pack.depth + pack.thickness, left if self.eye[0] < left else right
        if not left < self.eye[0] < right:
            corners = [(edge, top, far), (edge, top, near), (edge, bottom, near), (edge, bottom, far)]
            drape(self.canvas, dimmed(pack.product.side, light * 0.65), [self.at(*each) for each in corners])
        if self.eye[1] < top:
            corners = [(left, top, far), (right, top, far), (right, top, near), (left, top, near)]
            drape(self.canvas, dimmed(pack.product.top, light * 1.05), [self.at(*each) for each in corners])

    def draw(self, lip: int) -> None:
        """Draws the packs from back to front, and notes those that can be seen above the rail's `lip`."""
        self.boards()
        dice, shop = self.dice, self.shop
        self.standing.sort(key=lambda each: each.order)
        owner = np.zeros((self.height, self.width), np.uint8)
        drawn = []
        for number, pack in enumerate(self.standing):
            product, depth = pack.product, pack.depth
            light = dice.uniform(0.88, 1.05) * shop.dusk ** (depth / shop.cm / 10)
            if product.form in packs.ANGULAR and abs(pack.degrees) < 4:
                self.body(pack, light)
            left, top, right, bottom = self.seen(pack.box, depth)
            face, mask = packs.handled(product, dice) if depth < 12 * shop.cm else (product.face, product.mask)
            face = resized(face, right - left, bottom - top)
            mask = (resized(mask, right - left, bottom - top) > 127).view(np.uint8)
            area, rise = int(mask.sum()), int(top - self.seen(pack.box, depth + pack.thickness)[1])
            if product.form in packs.LIDDED and rise > 1:
                face, mask = poses.with_lid(product, face, mask, rise)
            middle = (left + right) / 2, bottom - len(mask) / 2
            if abs(pack.degrees) > 1:
                face, mask = poses.leaning(face, mask, pack.degrees)
            left, top = middle[0] - mask.shape[1] / 2, middle[1] - len(mask) / 2
            paste(self.canvas, dimmed(face, light * shop.seam), left + 1, top + 1, mask)
            paste(self.canvas, dimmed(face, light), left, top, mask)
            mark = np.full_like(mask, number % 255 + 1)
            paste(owner, mark, left, top, mask)
            drawn.append(((left, top, left + mask.shape[1], top + len(mask)), number % 255 + 1, area, pack.is_facing))
        owner[self.height - lip :] = 0
        for product, (left, top, right, bottom) in self.cards:
            card = resized(product.face[: len(product.face) // 2], right - left, bottom - top)
            if dice.random() < 0.6:
                card = tags.sign(dice, right - left, bottom - top)
            elif dice.random() < 0.5:
                card[:] = dice.choice([(170, 125, 80), grey(dice, 200, 250)])
            paste(self.canvas, card, left, top)
            paste(owner, np.zeros(card.shape[:2], np.uint8), left, top)
        for (left, top, right, bottom), number, area, is_facing in drawn:
            x, y = max(0, int(left)), max(0, int(top))
            shown = (owner[y : max(y, int(bottom) + 1), x : max(x, int(right) + 1)] == number).astype(np.uint8)
            share = int(shown.sum()) / max(1, area)
            if share > (0.18 if is_facing else 0.6):
                dx, dy, width, height = cv2.boundingRect(shown)
                self.found.append(
                    ((x + dx, y + dy, x + dx + width, y + dy + height), PACK if is_facing and share > 0.3 else DOUBT)
                )
        down = np.linspace(0, 1, self.height, dtype=np.float32)[:, None]
        self.canvas = lit(self.canvas, 1 - shop.shadow * (1 - down) ** 3)


class Shop:
    """The look of one shop, and the picture of its shelves."""

    def __init__(self, seed: int, width: int, height: int) -> None:
        self.dice = dice = random.Random(f"shop {seed}")
        # Pixels for each centimetre at the shelf's front.
        self.cm = float(np.exp(dice.uniform(np.log(3.4), np.log(9.5))))
        self.eye = width * dice.uniform(0.1, 0.9), height * dice.uniform(-0.2, 0.7)
        self.distance = dice.uniform(0.9, 1.8) * max(width, height)
        self.forms = [packs.any_form(dice) for _ in range(dice.randint(1, 4))]
        self.mess, self.emptiness = dice.uniform(0.1, 1.2), dice.choice([0.02, 0.06, 0.15])
        self.trayed = dice.choice([0, 0, 0.15, 0.6])
        self.is_dense, self.has_hooks = dice.random() < 0.7, dice.random() < 0.15
        self.dusk, self.shadow, self.seam = dice.uniform(0.5, 0.9), dice.uniform(0, 0.65), dice.uniform(0.3, 0.9)
        self.metal = dice.choices(
            [grey(dice, 170, 250), grey(dice, 30, 170), (170, 125, 80), colour(dice)], [6, 3, 1, 1]
        )[0]
        self.board = lit(
            filled(64, 32, self.metal), np.linspace(dice.uniform(0.2, 0.7), 1, 32, dtype=np.float32)[:, None]
        )
        if dice.random() < 0.25:
            self.board[:, ::2] //= 3
        self.wall = self.surface(width, height, shaded(self.metal, dice.uniform(0.1, 0.75)))
        self.picture = self.surface(width, height, grey(dice, 70, 230))
        self.found: list[tuple[Box, int]] = []
        self.rail = dice.choice([self.metal, self.metal, grey(dice, 20, 250), colour(dice)])
        self.style, self.tag_aspect = (
            dice.getrandbits(32),
            dice.choice([dice.uniform(0.75, 1.6), dice.uniform(1.4, 3.4)]),
        )
        self.tagged, self.fence = dice.choice([0, 0.6, 0.9, 0.95, 1, 1]), dice.choice([0, 0, 0, 0, 0, 1, 2, 3])

    def surface(self, width: int, height: int, tone: Colour) -> Pixels:
        """A wall or floor: plain, tiled, perforated, a wire mesh, or a shop out of focus."""
        dice = self.dice
        canvas = lit(filled(width, height, tone), 1 + clouds(dice, width, height, 9, 9) * 0.15)
        kind, step = dice.randrange(6), max(5, int(self.cm * dice.choice([2.5, 4, 10, 25])))
        if dice.random() < 0.2:
            far = resized(dice.choice(material.real_shelves())[0], 36, 36)
            canvas = np.asarray(cv2.addWeighted(canvas, 0.5, resized(far, width, height), 0.4, 0))
        line = shaded(tone, dice.choice([0.4, 0.7, 1.8]))
        if kind in (0, 1):
            canvas[::step] = line
        if kind in (0, 2):
            canvas[:, ::step] = line
        if kind == 3:
            canvas[::step, ::step] = canvas[1::step, ::step] = canvas[::step, 1::step] = line
        return canvas

    def edge(self, left: int, top: int, width: int, height: int, runs: list[float]) -> None:
        """Draws a shelf's rail with its price tags, and sometimes a fence above it."""
        dice = self.dice
        strip = (
            dice.choice([tags.sign, tags.ribbon])(dice, width, height)
            if dice.random() < 0.22
            else filled(width, height, self.rail)
        )
        paste(self.picture, lit(strip, 1 + clouds(random.Random(self.style), width, height, 4, 7) * 0.25), left, top)
        if self.fence:
            high = int(self.cm * (2.5 + self.style % 4))
            view = self.picture[max(0, top - high) : top, left : left + width]
            if self.fence == 1:
                view[:, :: int(self.cm * 3)] = view[:2] = self.metal
            elif self.fence == 2:
                view[:] = view * 0.75 + 45
            else:
                bars = np.arange(view.shape[1]) % int(self.cm * 3) < self.cm * 1.2
                view[:, bars] = view[: high // 4] = view[-high // 4 :] = self.metal
        end = 0.0
        for x in runs:
            is_offer = dice.random() < 0.08
            tall = height * (dice.uniform(1.2, 2) if is_offer else 0.75 + self.style % 9 / 12)
            wide = tall * (dice.uniform(1, 2) if is_offer else self.tag_aspect)
            if end <= x < width - wide and dice.random() < self.tagged:
                y = top + 1 + (height - tall) * (self.style % 3) / 2
                paste(self.picture, tags.tag(self.style + is_offer, dice, wide, tall), left + x, y)
                self.found.append(((left + x, y, left + x + wide, y + tall), TAG))
                end = x + wide + 2

    def bay(self, left: int, width: int, top: int, floor: int) -> None:
        """Draws one bay of shelves, from the bottom up so that tags hang over the packs below."""
        dice = self.dice
        rail, usual = int(self.cm * (2.8 + self.style % 5 * 0.5)), dice.uniform(17, 38)
        while floor - rail - top > 9 * self.cm:
            ceiling = max(top, int(floor - rail - usual * dice.uniform(0.75, 1.25) * self.cm))
            room = Compartment(self, left, ceiling, width, floor - rail - ceiling)
            lip = int(self.cm * dice.choice([0, 0, 0, 0.5, 2, 3.5]))
            room.stock()
            room.draw(lip)
            paste(self.picture, room.canvas, left, ceiling)
            for (x0, y0, x1, y1), kind in room.found:
                self.found.append(((left + max(0, x0), ceiling + y0, left + min(width, x1), ceiling + y1), kind))
            if lip:
                paste(
                    self.picture,
                    tags.sign(dice, width, lip) if dice.random() < 0.3 else filled(width, lip, self.rail),
                    left,
                    floor - rail - lip,
                )
            self.edge(left, floor - rail, width, rail, room.runs)
            floor = ceiling


def scene(seed: int, width: int = 1000, height: int = 860) -> Scene:
    """Draws the shelves of one shop."""
    shop = Shop(seed, width, height)
    dice = shop.dice
    top, floor = (int(height * dice.choice([0, 0, 0, 0.15])) for _ in range(2))
    left = int(width * dice.choice([0, 0, 0, 0, 0.12]))
    for _ in range(dice.randint(0, 3) if top else 0):
        paste(
            shop.picture,
            tags.sign(dice, dice.uniform(80, 400), top * dice.uniform(0.4, 0.9)),
            dice.uniform(0, width),
            4,
        )
    if dice.random() < 0.5:
        for x in range(-width, 2 * width, int(shop.cm * dice.uniform(15, 40))):
            cv2.line(shop.picture, (x, height), (int(x + (shop.eye[0] - x) * 0.2), height - floor), (70, 65, 60), 2)
        shop.picture[height - floor :: int(shop.cm * 9)] = 70
    while width - left > 15 * shop.cm:
        wide = min(width - left, int(dice.uniform(90, 260) * shop.cm))
        shop.bay(left, wide, top, height - floor)
        left += wide + int(shop.cm * dice.uniform(0.5, 5))
    boxes = np.array([box for box, _ in shop.found], np.float32).reshape(-1, 4)
    return Scene(shop.picture, boxes, [kind for _, kind in shop.found])
