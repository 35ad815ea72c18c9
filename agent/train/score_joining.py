"""Measures how well reports join photos of real shelves. It needs no labels: OpenCV's SIFT says which photos overlap.

Run it in the repository's top folder, with `rebound` on the PATH.
"""

import argparse
import itertools
import json
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import cv2
import numpy as np

# Two photos overlap if this many matches agree with one homography, and that covers this fraction of a photo.
MATCHES_LEAST, COVERED_LEAST = 30, 0.2
# They are apart if they have fewer matches than this. Pairs in between count neither way.
CHANCE_MATCHES = 15
# SIFT sees a photo at this many pixels a side at most.
SIDE_MAX = 960


class Features:
    """A photo's SIFT points."""

    def __init__(self, photo: Path) -> None:
        grey = cv2.imread(str(photo), cv2.IMREAD_GRAYSCALE)
        scale = min(1, SIDE_MAX / max(grey.shape))
        grey = cv2.resize(grey, None, fx=scale, fy=scale, interpolation=cv2.INTER_AREA)
        points, descriptors = cv2.SIFT_create(1500).detectAndCompute(grey, None)
        self.points = np.array([point.pt for point in points])
        self.descriptors = descriptors / 512
        self.size = grey.shape[::-1]

    def overlaps(self, other: "Features") -> bool | None:
        """None if that is not clear."""
        likeness = self.descriptors @ other.descriptors.T
        ours, theirs = np.arange(len(likeness)), likeness.argmax(1)
        best, is_mutual = likeness[ours, theirs], likeness.argmax(0)[theirs] == ours
        likeness[ours, theirs] = 0
        # Lowe's ratio of 0.8, for squared distances.
        good = is_mutual & (1 - best < 0.64 * (1 - likeness.max(1)))
        if good.sum() < CHANCE_MATCHES:
            return False
        homography, agrees = cv2.findHomography(self.points[good], other.points[theirs[good]], cv2.USAC_FAST, 5)
        if homography is None or agrees.sum() < CHANCE_MATCHES:
            return False
        covered = max(self.covered(homography, other), other.covered(np.linalg.pinv(homography), self))
        return True if agrees.sum() >= MATCHES_LEAST and covered >= COVERED_LEAST else None

    def covered(self, homography: np.typing.NDArray[np.floating], other: "Features") -> float:
        grid = (np.array(list(np.ndindex(20, 20))) + 0.5) / 20 * self.size
        mapped = cv2.perspectiveTransform(grid[None], homography)[0]
        return float(((mapped > 0) & (mapped < other.size)).all(1).mean())


def cut(photo: Path, folder: Path) -> list[str]:
    """Writes three cuts that are half as wide as the photo, and returns their names."""
    image, names = cv2.imread(str(photo)), [f"{photo.stem}-cut{at}.jpg" for at in range(3)]
    for at, name in enumerate(names):
        piece = image[:, image.shape[1] * at // 4 : image.shape[1] * (at + 2) // 4]
        cv2.imwrite(str(folder / name), piece, [cv2.IMWRITE_JPEG_QUALITY, 92])
    return names


def recognise(folder: Path, args: argparse.Namespace) -> None:
    shapes = {photo.name: cv2.imread(str(photo)).shape for photo in folder.iterdir()}
    truth = {name: {"width": shape[1], "height": shape[0], "objects": []} for name, shape in shapes.items()}
    (folder / "truth.json").write_text(json.dumps(truth))
    command = ["rebound", "photos", "score-shelves", str(folder), "--recogniser", args.recogniser]
    options = ["--catalogue", args.catalogue, "--pictures", args.pictures, "--save", args.results]
    subprocess.run([*command, *options, "--recognisers", "agent/recognisers"], check=True, stdout=subprocess.DEVNULL)


def reports(visits: list[list[str]], args: argparse.Namespace) -> list[dict[str, Any]]:
    command = [*shlex.split(args.reports), args.catalogue, args.results]
    lines = subprocess.check_output(command, input="\n".join(map(json.dumps, visits)), text=True)
    return [json.loads(line)["report"] for line in lines.splitlines()]


def packs(report: dict[str, Any]) -> int:
    return sum("duplicate_of" not in pack for photo in report["shelves"] for pack in photo["shelf"]["facings"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("photos", nargs="+", type=Path)
    parser.add_argument("--catalogue", required=True, help="a list of products")
    parser.add_argument("--pictures", required=True, help="the folder with their pictures")
    parser.add_argument("--results", required=True, help="the file for the results. If it exists, they are used again")
    parser.add_argument("--recogniser", default="shelf")
    parser.add_argument("--cut-every", type=int, default=5, metavar="N", help="cut each Nth photo")
    parser.add_argument("--reports", default="cargo run -q --release -p rebound-shelf --example reports")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        for photo in args.photos:
            shutil.copy(photo, folder)
        cuts = {photo.name: cut(photo, Path(folder)) for photo in args.photos[:: args.cut_every]}
        if not Path(args.results).exists():
            recognise(Path(folder), args)
    both = zip(reports([[name] for name in cuts], args), reports(list(cuts.values()), args), strict=True)
    errors = [abs(packs(joined) / packs(whole) - 1) for whole, joined in both if packs(whole)]
    print(f"three cuts against the whole photo: {np.mean(errors):.1%} off, on {len(errors)} photos")
    features = {photo.name: Features(photo) for photo in args.photos}
    truth = {pair: features[pair[0]].overlaps(features[pair[1]]) for pair in itertools.combinations(features, 2)}
    for name, overlaps in [("overlapping", True), ("other", False)]:
        pairs = reports([list(pair) for pair in truth if truth[pair] is overlaps], args)
        joined = sum(any(overlap["merged"] for overlap in report["overlaps"]) for report in pairs)
        print(f"{name} pairs that are joined: {joined} of {len(pairs)}")


if __name__ == "__main__":
    main()
