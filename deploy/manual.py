"""Copies the manual into a package, so that its links work where there are no sources.

    python3 deploy/manual.py FOLDER

Linked pages and examples from outside docs/ go to FOLDER/source. A link to code or to a folder becomes plain text.
"""

import os
import re
import shutil
import sys
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
CODE = {".js", ".py", ".rs", ".sh"}
# Code comes first, so that what looks like a link in it stays as it is. A label may be an image.
LINK = re.compile(
    r"```.*?```|`[^`]*`"
    r"|\[(?P<label>(?:`[^`]*`|[^\[\]`]|\[[^\[\]]*\])*)\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)]*)?\)"
    r'|(?<=<img src=")(?P<image>[^":]+)',
    re.DOTALL,
)


def place(source: Path) -> Path:
    """Where a file of the project lies in the installed manual."""
    return source.relative_to(DOCS) if source.is_relative_to(DOCS) else "source" / source.relative_to(ROOT)


def relink(page: Path, files: list[Path], link: re.Match[str]) -> str:
    """The link as the installed page needs it. Adds its target to `files`."""
    named = link["path"] or link["image"]
    if not named:
        return link[0]
    target = (page.parent / named).resolve()
    if not target.exists():
        sys.exit(f"{page} links to {named}, which does not exist")
    if not target.is_relative_to(DOCS):
        if target.is_dir() or target.suffix in CODE:
            return f"{link['label']} (`{target.relative_to(ROOT)}` in the source)"
        if target not in files:
            files.append(target)
    path = os.path.relpath(place(target), place(page).parent)
    if link["image"]:
        return path
    return f"[{LINK.sub(partial(relink, page, files), link['label'])}]({path}{link['anchor'] or ''})"


def install(folder: Path) -> None:
    files = [path for path in DOCS.rglob("*") if path.is_file()]
    # The list grows while its pages are read.
    for source in files:
        copy = folder / place(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if source.suffix == ".md":
            copy.write_text(LINK.sub(partial(relink, source, files), source.read_text("utf-8")), "utf-8")
        else:
            shutil.copyfile(source, copy)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    install(Path(sys.argv[1]))
