#!/usr/bin/env python3
"""Lends keys of the workers' role to the worker on a server's machine. `rebound-keys.service` runs it.

That worker may not ask the metadata service, which has the servers' keys. AWS's SDK asks here instead, as in a
container. Both get AWS_CONTAINER_CREDENTIALS_FULL_URI and AWS_CONTAINER_AUTHORIZATION_TOKEN; the environment also names
WORKER_ROLE and REBOUND_AGENT_NAME. It listens only while it has fresh keys, and needs only Python 3.9 and `aws`.
"""

from __future__ import annotations

import hmac
import json
import os
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import urlsplit

# Keys last an hour.
RENEW_SECONDS = 1200
CALL_SECONDS = 600


def assume_role() -> bytes:
    role = ["--role-arn", os.environ["WORKER_ROLE"], "--role-session-name", os.environ["REBOUND_AGENT_NAME"]]
    # With these variables, `aws` would ask this program for its own keys.
    environ = {name: value for name, value in os.environ.items() if not name.startswith("AWS_CONTAINER_")}
    said = subprocess.check_output(["aws", "sts", "assume-role", *role], env=environ, timeout=CALL_SECONDS)
    keys = json.loads(said)["Credentials"]
    keys["Token"] = keys.pop("SessionToken")
    # The SDK takes no offset.
    keys["Expiration"] = keys["Expiration"].replace("+00:00", "Z")
    return json.dumps(keys).encode()


class Lender(BaseHTTPRequestHandler):
    keys = b""
    timeout = 2

    def do_GET(self) -> None:
        shown = self.headers.get("Authorization", "").encode()
        if not hmac.compare_digest(shown, os.environb[b"AWS_CONTAINER_AUTHORIZATION_TOKEN"]):
            return self.send_error(403)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.keys)


def main() -> None:
    Lender.keys = assume_role()
    server = HTTPServer(("127.0.0.1", urlsplit(os.environ["AWS_CONTAINER_CREDENTIALS_FULL_URI"]).port or 80), Lender)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    while True:
        time.sleep(RENEW_SECONDS)
        Lender.keys = assume_role()


if __name__ == "__main__":
    main()
