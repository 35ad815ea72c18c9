"""Completes a file system around the virtual environment in ROOT/opt/venv, whose interpreter runs this program.

The result needs nothing of a worker but its kernel. The arguments are ROOT, the text of `rebound_client.server`, a
program whose libraries Python may load late, as it does with libgcc, and the manifest's system packages.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

# The launchers of a virtual environment need the first three.
TOOLS = ["sh", "dirname", "realpath", "env", "uname", "cat"]
# Parts of the standard library that no server needs.
UNUSED = ["site-packages", "dist-packages", "test", "idlelib", "tkinter", "_tkinter*", "turtledemo", "ensurepip"]
UNUSED += ["config-*", "__pycache__", "sitecustomize.py", "EXTERNALLY-MANAGED"]
# Parts of conda-forge's packages that no program needs: manuals, and MKL's builds for clusters and for TBB.
CONDA_UNUSED = ["conda-meta", "man", "share/man", "share/doc", "share/info", "lib/*.bak", "lib/libmkl_tbb_thread*"]
CONDA_UNUSED += ["lib/libmkl_scalapack*", "lib/libmkl_blacs*", "lib/python3*/site-packages/torch/test"]
# Parts that only a compiler needs.
CONDA_HEADERS = ["include", "lib/*.a", "lib/cmake", "lib/python3*/site-packages/torch/include"]
# The worker brings the driver of its GPU.
DRIVER = ("libcuda.so", "libnvidia-")


def add_interpreter(root: Path) -> Path:
    """Points the virtual environment to conda-forge's interpreter, or to a copy of its own. Returns the original."""
    name, home, venv = f"python{sysconfig.get_python_version()}", root / "opt/python", root / "opt/venv"
    original, library = Path(sys.executable).resolve(), Path(os.__file__).parent
    has_conda = (root / "opt/conda").exists()
    if not has_conda:
        shutil.copytree(library, home / library.parent.name / library.name, ignore=shutil.ignore_patterns(*UNUSED))
        (home / "bin").mkdir()
        shutil.copy(original, home / "bin" / name)
    programs = "/opt/conda/bin" if has_conda else "/opt/python/bin"
    (venv / "pyvenv.cfg").write_text(f"home = {programs}\ninclude-system-site-packages = {str(has_conda).lower()}\n")
    for link in {"python", "python3", name}:
        (venv / "bin" / link).unlink(missing_ok=True)
        (venv / "bin" / link).symlink_to(f"{programs}/{name}")
    return original


def thin_conda(conda: Path, packages: Path, keeps_headers: bool) -> None:
    """Deletes what is not needed, also packages that the virtual environment has in their locked versions."""
    hidden = [f"lib/python3*/site-packages/{file.parent.name}" for file in packages.glob("*/__init__.py")]
    for pattern in CONDA_UNUSED + hidden + ([] if keeps_headers else CONDA_HEADERS):
        for path in list(conda.glob(pattern)):
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink(missing_ok=True)


def add_server(packages: Path, text: str) -> None:
    """Lets a program import `serve` without the rest of the client."""
    client = packages / "rebound_client"
    if not client.exists():
        client.mkdir()
        (client / "server.py").write_text(text, encoding="utf-8")
        (client / "__init__.py").write_text("from .server import *\n")


def add_system(root: Path, programs: list[Path]) -> None:
    """Copies the tools, and all libraries of this machine that these programs and the packages need."""
    # Each distribution's loader looks in one of these folders.
    for folder in ["usr/bin", "usr/lib"]:
        (root / folder).mkdir(parents=True)
    for link, folder in [("bin", "usr/bin"), ("lib", "usr/lib"), ("lib64", "usr/lib"), ("usr/lib64", "usr/lib")]:
        (root / link).symlink_to(f"/{folder}")
    tools = [Path(found) for tool in TOOLS if (found := shutil.which(tool, path=os.defpath))]
    for tool in tools:
        shutil.copy(tool, root / "usr/bin" / tool.name)
    modules = [*Path(os.__file__).parent.glob("lib-dynload/*.so"), *(root / "opt/venv").rglob("*.so*")]
    conda = root / "opt/conda"
    modules += [*conda.glob("bin/*"), *conda.glob("lib/**/*.so*"), *conda.glob("libexec/**/*")]
    wanted = [module for module in modules if module.is_file() and not module.name.startswith("_tkinter")]
    # ldd fails for a file that is no library, and still lists the others.
    search = os.environ | ({"LD_LIBRARY_PATH": str(conda / "lib")} if conda.exists() else {})
    command = ["ldd", *map(str, [*programs, *tools, *wanted])]
    listed = subprocess.run(command, capture_output=True, text=True, check=False, env=search).stdout
    for path in dict.fromkeys(re.findall(r"^\t(?:\S+ => )?(/.+) \(0x", listed, re.MULTILINE)):
        library = Path(path)
        copy = root / "usr/lib" / library.name
        if root not in library.resolve().parents and not library.name.startswith(DRIVER) and not copy.exists():
            shutil.copy(library, copy)
    # Some interpreters name their library by a path beside themselves.
    for library in (root / "usr/lib").glob("libpython*"):
        (root / "opt/python/lib").mkdir(parents=True, exist_ok=True)
        (root / "opt/python/lib" / library.name).symlink_to(f"/usr/lib/{library.name}")


def compile_all(root: Path, interpreter: Path) -> None:
    """What a program writes is thrown away, so Python would otherwise compile each module at each start."""
    options = ["-qqf", "-j0", "--invalidation-mode", "unchecked-hash", "-s", str(root), "-p", "/", str(root / "opt")]
    # Packages have files that are no valid Python, such as templates.
    subprocess.run([interpreter, "-S", "-B", "-m", "compileall", *options], env={"PYTHONHASHSEED": "0"}, check=False)


def main() -> None:
    root = Path(sys.argv[1]).resolve()
    packages = Path(sysconfig.get_path("purelib"))
    thin_conda(root / "opt/conda", packages, keeps_headers=len(sys.argv) > 4)
    add_server(packages, sys.argv[2])
    interpreter = add_interpreter(root)
    add_system(root, [interpreter, Path(sys.argv[3])])
    # conda-forge's `ctypes.util.find_library` looks beside the virtual environment's packages.
    for library in root.glob("opt/conda/lib/*.so"):
        (root / "opt/venv/lib" / library.name).symlink_to(f"/opt/conda/lib/{library.name}")
    compile_all(root, interpreter)


if __name__ == "__main__":
    main()
