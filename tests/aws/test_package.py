"""What a package may hold: programs that run on Amazon Linux 2023, and a manual that needs no sources."""

import re
import subprocess
import sys

import pytest
from harness import ROOT


@pytest.mark.parametrize(
    ("library", "version", "fault"),
    [
        ("libm.so.6", "GLIBC_2.34", ""),
        ("libm.so.6", "GLIBC_2.4", ""),
        ("libm.so.6", "GLIBC_2.35", "needs GLIBC_2.35, for wanted"),
        ("libm.so.6", "GLIBC_ABI_DT_RELR", "needs GLIBC_ABI_DT_RELR"),
        ("libstdc++.so.6", "GLIBCXX_3.4.29", ""),
        ("libstdc++.so.6", "GLIBCXX_3.4.30", "needs GLIBCXX_3.4.30, for wanted"),
        ("libssl.so.3", "GLIBC_2.34", "needs libssl.so.3"),
    ],
)
def test_only_what_that_system_has_passes(tmp_path, library, version, fault):
    (tmp_path / "library.c").write_text("void wanted(void) {}")
    (tmp_path / "versions").write_text(f"{version} {{ global: wanted; }};")
    (tmp_path / "user.c").write_text("void wanted(void); void use(void) { wanted(); }")
    link = ["cc", "-shared", "-fPIC", "-nostdlib"]
    versioned = f"-Wl,-soname={library},--version-script=versions"
    subprocess.run([*link, versioned, "library.c", "-o", "library.so"], cwd=tmp_path, check=True)
    subprocess.run([*link, "user.c", "library.so", "-o", "user.so"], cwd=tmp_path, check=True)
    done = subprocess.run(
        ["bash", ROOT / "deploy/check-symbols.sh", tmp_path / "user.so"], capture_output=True, text=True
    )
    assert (done.returncode, fault in done.stderr) == (1 if fault else 0, True), done.stderr


def test_the_installed_manual_has_no_dead_link(tmp_path):
    subprocess.run([sys.executable, ROOT / "deploy/manual.py", tmp_path], check=True)
    targets = {
        (page.parent / named).resolve()
        for page in tmp_path.rglob("*.md")
        for named in re.findall(r'(?:\]\(|<img src=")([^)#":\s]+)[)#"]', page.read_text())
    }
    assert {tmp_path / "MONITORING.md", tmp_path / "source/deploy/aws/README.md"} <= targets
    assert [path for path in targets if not (path.exists() and path.is_relative_to(tmp_path))] == []
