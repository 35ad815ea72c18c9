"""The process that stands in for AWS: moto, with the corrections of mends.py and a record of all calls.

usage: amazon.py FOLDER [--machines]

When it answers, FOLDER/amazon.json has its endpoint and process id. With --machines it must be alone in a network
namespace and a mount namespace: it then runs the account's machines too (hypervisor.py).
"""

import contextlib
import io
import json
import logging
import os
import re
import sys
import threading
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import parse_qs
from wsgiref.types import StartResponse, WSGIEnvironment

import catalogue
import hypervisor
import mends
from moto.moto_server.werkzeug_app import DomainDispatcherApplication, MotoRequestHandler, create_backend_app
from werkzeug.serving import make_server

CREDENTIAL = re.compile(r"Credential=([^/]+)/\d+/([^/]+)/([^/]+)/")


class Amazon:
    """A WSGI application in front of moto's."""

    def __init__(self, folder: Path) -> None:
        self.moto = DomainDispatcherApplication(create_backend_app)
        self.calls = (folder / "calls.jsonl").open("a", buffering=1)
        # moto has no locks. This one guards the records of machines, and of what belongs to them.
        self.lock = threading.Lock()

    def __call__(self, request: WSGIEnvironment, respond: StartResponse) -> Iterable[bytes]:
        query = request.get("QUERY_STRING", "")
        signed = CREDENTIAL.search(request.get("HTTP_AUTHORIZATION") or query.replace("%2F", "/"))
        key, region, service = signed.groups() if signed else ("", "", "")
        action, body = request["REQUEST_METHOD"], b""
        if service != "s3" and request.get("CONTENT_LENGTH"):
            body = request["wsgi.input"].read(int(request["CONTENT_LENGTH"]))
            request["wsgi.input"] = io.BytesIO(body)
            target = request.get("HTTP_X_AMZ_TARGET") or request["PATH_INFO"].partition("/operation/")[2]
            action = target.rpartition(".")[2] or parse_qs(body.decode("latin-1")).get("Action", [action])[0]
        call = {"key": key, "region": region, "service": service, "action": action, "path": request["PATH_INFO"]}
        self.calls.write(json.dumps(call | {"query": query}) + "\n")
        if answer := mends.ANSWERS.get((service, action)):
            content = json.dumps(answer(json.loads(body))).encode()
            respond("200 OK", [("Content-Type", "application/x-amz-json-1.1"), ("Content-Length", str(len(content)))])
            return [content]
        try:
            with self.lock if service in ("autoscaling", "ec2") else contextlib.nullcontext():
                return list(self.moto(request, respond))
        except NotImplementedError as error:
            # After a 500, clients would repeat the call for minutes.
            print(error, flush=True)
            respond("501 Not Implemented", [])
            return []


class BufferedHandler(MotoRequestHandler):
    """Sends the head of an answer together with its body.

    On busy cores, Go's SDK sometimes closes the connection between the two. It then repeats a call that has worked.
    """

    wbufsize = -1

    def handle_expect_100(self) -> bool:
        """The client waits for this line before it sends its body."""
        goes_on: bool = super().handle_expect_100()
        self.wfile.flush()
        return goes_on


def main(folder: Path, has_machines: bool) -> None:
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    mends.apply()
    # A wrong folder of prices must fail here, and not in each call.
    catalogue.spot("us-east-1")
    amazon = Amazon(folder)
    if has_machines:
        hypervisor.make_network()
    host = hypervisor.GATEWAY if has_machines else "127.0.0.1"
    server = make_server(host, 0, amazon, threaded=True, request_handler=BufferedHandler)
    endpoint = f"http://{host}:{server.server_address[1]}"
    (folder / "amazon.new").write_text(json.dumps({"endpoint": endpoint, "pid": os.getpid()}))
    (folder / "amazon.new").rename(folder / "amazon.json")
    if has_machines:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        hypervisor.Hypervisor(folder, endpoint, amazon.lock).run()
    else:
        server.serve_forever()


if __name__ == "__main__":
    main(Path(sys.argv[1]), "--machines" in sys.argv)
