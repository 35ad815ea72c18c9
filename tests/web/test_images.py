"""An image runs as under Docker, and an archive that leads outside is refused."""

import json
from collections.abc import Mapping
from pathlib import Path

import pytest
from harness import Cluster
from images import archive, colour_server, saved_image, with_libraries
from pushing import Model


def shell_image(model: Model, script: str, files: Mapping[str, bytes | str], config: Mapping[str, object]) -> Path:
    """An image whose entry point is this script, and a manifest of the kind `command` for it."""
    (model.folder / "manifest.toml").write_text(f'format = 1\nname = "{model.name}"\nkind = "command"\n[command]\n')
    tools = with_libraries(*(Path("/bin", tool) for tool in ["sh", "id", "chown"]))
    layers = [archive({**tools, "app/old": b""}), archive({"app/.wh.old": b"", "app/read": script.encode(), **files})]
    return saved_image(model.folder.parent / "image.tar", layers, {"Entrypoint": ["sh", "/app/read"], **config})


def test_an_image_runs_with_its_layers_variables_and_folder(model: Model) -> None:
    script = r'echo "{\"files\": \"$(echo *)\", \"greeting\": \"$GREETING $1\"}"'
    config = {"Cmd": ["world"], "Env": ["GREETING=hello"], "WorkingDir": "/app"}
    model.push("--image", shell_image(model, script, {}, config))
    assert model.read([b"x"])[0]["output"] == {"files": "read", "greeting": "hello world"}


def test_an_image_has_its_user_and_a_layer_that_is_thrown_away(model: Model) -> None:
    script = r"""set -e
        read weights <~/.cache/weights; read own </opt/ml/model/own; read baked </tmp/baked; read photo <"$1" || :
        echo changed >~/.cache/weights; echo >>/etc/passwd; echo >/data/new; echo >/var/run/server/pid
        chown 33 /data/new
        echo "[\"$(id) $HOME $PWD $weights $own $baked $#\"]"
    """
    # Kaniko and Nix write absolute paths. Nix also links these files, and AWS's images have an empty model folder.
    files: dict[str, bytes | str] = {
        "/nix/store/passwd": b"root:x:0:0::/root:/bin/sh\napp:x:1000:100::/home/app:/bin/sh\n",
        "/etc/passwd": "/nix/store/passwd",
        "/etc/group": b"users:x:100:\n",
        "/home/app/.cache/weights": b"seven\n",
        "/tmp/baked": b"baked\n",
        "/opt/ml/model/.wh..wh..opq": b"",
        "/run/server/.keep": b"",
        "/var/run": "/run",
    }
    (model.folder / "own").write_text("own\n")
    config = {"User": "app", "WorkingDir": "/srv/new", "Volumes": {"/data": {}}}
    model.push("--image", shell_image(model, script, files, config))
    expected = ["uid=1000(app) gid=100(users) groups=100(users) /home/app /srv/new seven own baked 1"]
    assert [result["output"] for result in model.read([b"x"] * 5)] == [expected] * 5


def test_an_entry_point_gets_serve_only_if_it_takes_that(model: Model, tmp_path: Path) -> None:
    for takes, says in [("['serve']", False), ("[]", True)]:
        image = colour_server(tmp_path / "image.tar", f"import sys; assert sys.argv[1:] == {takes}\n".encode())
        tried = model.cluster.attempt("recogniser", "try", "--image", image)
        assert (tried.returncode, "Trying without it" in tried.stderr) == (0, says), tried.stderr


@pytest.mark.parametrize(
    ("entries", "why"),
    [
        ({"../outside": b"x"}, "leads outside"),
        ({"etc": "/tmp", "etc/outside": b"x"}, "leads outside"),
        ({"huge": 1 << 40}, "at most 32 GiB"),
    ],
)
def test_an_archive_that_leads_outside_or_is_too_large_is_refused(
    cluster: Cluster, tmp_path: Path, entries: dict[str, bytes | str | int], why: str
) -> None:
    image = saved_image(tmp_path / "unfit.tar", [archive(entries)], {})
    refused = cluster.attempt("recogniser", "push", "--image", image)
    assert (refused.returncode, why in refused.stderr) == (2, True), refused.stderr
    assert json.loads(cluster.run("recogniser", "list", "unfit", "-o", "json")) == []
