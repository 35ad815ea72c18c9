"""schemathesis calls every route with requests that it makes from the OpenAPI file, valid and invalid.

REBOUND_API_EXAMPLES sets how many random requests each route gets; `make test-long` sets more.
"""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import Cluster
from test_roles import World

CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"


@pytest.mark.extra
def test_no_request_gets_a_500_or_an_undocumented_answer(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    world = World(new_cluster(servers=2))
    follower = world.cluster.followers()[0]
    # Most requests name things that exist, so that they get further than "not found".
    known = {"id": ["v", world.names["job"]], "photo": [world.names["photo"]], "sku": [world.names["sku"]]}
    (tmp_path / "schemathesis.toml").write_text(
        "".join(f"[dictionaries.{name}]\nvalues = {values!r}\n" for name, values in known.items())
        + "[parameters]\n"
        + "".join(f'"path.{name}" = {{ dictionary = "{name}", probability = 0.7 }}\n' for name in known)
        + '"header.Prefer" = "wait=0"\n'
        # A follower must answer /healthz?leader=true with 503. test_door.py checks that.
        + '"query.leader" = "false"\n'
    )
    command = [Path(sys.executable).with_name("schemathesis"), "run", f"{follower.url}/v1/openapi.json"]
    # The admin belongs to another environment, or schemathesis would find her in the list of people and revoke her.
    command += ["--header", f"Authorization: Bearer {world.tokens['admin', world.other]}"]
    command += ["--header", f"Rebound-Environment: {world.own}", "--checks", CHECKS]
    # A stream of events never ends.
    command += ["--exclude-path-regex", "/events$", "--no-color", "--seed", "1", "--suppress-health-check", "all"]
    # schemathesis cannot write a body of tus.
    command += ["--exclude-operation-id", "resume_upload"]
    examples = os.environ.get("REBOUND_API_EXAMPLES")
    command += ["--max-examples", examples] if examples else ["--max-examples", "4", "--phases", "fuzzing"]
    run = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    print(run.stdout, run.stderr)
    assert run.returncode == 0
    assert [status for status, _ in world.call("GET /v1/session", "admin", world.other)] == [200, 200]
