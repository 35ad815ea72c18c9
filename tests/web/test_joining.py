"""Commands and agents behind a proxy, and agents on copies of another machine's disk."""

import base64
import contextlib
import http.server
import select
import shutil
import socket
import subprocess
import threading

import harness
import pytest
from harness import ENVIRON, PROGRAMS, Process, until


class Tunnel(http.server.BaseHTTPRequestHandler):
    """A proxy with a password. It finds each host on loopback."""

    def do_CONNECT(self):
        if self.headers["Proxy-Authorization"] != "Basic " + base64.b64encode(b"user:hu@sh").decode():
            self.send_error(407)
            return
        with socket.create_connection(("127.0.0.1", int(self.path.split(":")[1]))) as far, contextlib.suppress(OSError):
            self.send_response(200)
            self.end_headers()
            other = {far: self.connection, self.connection: far}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


@pytest.fixture
def proxy():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Tunnel) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield f"127.0.0.1:{server.server_address[1]}"
        server.shutdown()


@pytest.fixture
def rebound(tmp_path):
    def run(server, *words, **variables):
        environ = {name: value for name, value in ENVIRON.items() if not name.lower().endswith("_proxy")}
        environ |= {"XDG_CONFIG_HOME": str(tmp_path)} | variables
        command = [PROGRAMS / "rebound", *words, "--server", server, "--timeout", "2s"]
        return subprocess.run(command, env=environ, capture_output=True, text=True)

    return run


def start_agent(cluster, name, server, *variables):
    invitation = cluster.folder / f"{name}.invitation"
    invitation.write_text(cluster.run("worker", "token", "create", "--quiet"))
    invitation.chmod(0o600)
    command = ["env", *variables, PROGRAMS / "rebound-agent", "run", "--server", server, "--name", name, "--slots", 1]
    command += ["--recogniser", "noop", "--invitation", invitation, "--data-dir", cluster.folder / name]
    agent = Process(command, cluster.folder / f"{name}.log")
    cluster.workers.append(agent)
    agent.start()
    until(f"{name} joins", lambda: f'"{name}"' in cluster.run("worker", "list", "-o", "json"), 20, 0.2)
    return agent


def test_commands_and_agents_use_the_proxy(new_cluster, proxy, rebound, capsys):
    cluster = new_cluster(servers=1, workers=0)
    # Only the proxy knows this name.
    far = cluster.addresses().replace("127.0.0.1", "shelves.invalid")
    good, bad = f"http://user:hu%40sh@{proxy}", f"http://user:guess@{proxy}"
    jobs = ["job", "list", *cluster.admin]
    for name in ("HTTPS_PROXY", "https_proxy"):
        done = rebound(far, *jobs, **{name: good})
        assert done.returncode == 0, done.stderr
    refused = rebound(far, *jobs, HTTPS_PROXY=bad).stderr
    assert "proxy authorization required" in refused and "guess" not in refused
    capsys.readouterr()
    assert rebound(far, *jobs, HTTPS_PROXY=good, no_proxy=".invalid").returncode != 0
    assert rebound(cluster.addresses(), *jobs, HTTPS_PROXY=good).returncode == 0
    assert f'"CONNECT {cluster.addresses()}' not in capsys.readouterr().err
    start_agent(cluster, "far", far, f"HTTPS_PROXY={good}", "NO_PROXY=", "no_proxy=")
    assert f'"CONNECT {far} HTTP/1.1" 200' in capsys.readouterr().err


def test_a_login_and_a_redirect_to_the_leader_use_the_proxy(new_cluster, proxy, rebound, capsys, monkeypatch):
    # The members announce loopback in a spelling that commands take for another host.
    def with_far_members(value, toml=harness.toml):
        if isinstance(value, dict) and "id" in value:
            value = value | {"client": value["client"].replace("127.0.0.1", "0x7f000001")}
        return toml(value)

    monkeypatch.setattr(harness, "toml", with_far_members)
    cluster, good = new_cluster(workers=0), f"http://user:hu%40sh@{proxy}"
    leader, follower = cluster.leader().address, cluster.followers()[0].address
    far = leader.replace("127.0.0.1", "0x7f000001")
    invitation = rebound(leader, "user", "add", "far", "--role", "reader", "--quiet", *cluster.admin).stdout
    assert far in invitation
    for server, words in [(far, ["login", invitation]), (follower, ["operator", "ping", *cluster.admin])]:
        done = rebound(server, *words, HTTPS_PROXY=good)
        assert done.returncode == 0, done.stderr
        assert f'"CONNECT {far} HTTP/1.1" 200' in capsys.readouterr().err


def test_a_clone_joins_under_its_own_name_and_leaves_the_original_alone(new_cluster):
    cluster = new_cluster(servers=1, workers=0)
    original, image = (start_agent(cluster, "builder", cluster.addresses()), cluster.folder / "builder")
    until("the session is saved", (image / "session").exists)
    certificate = (image / "tls/cert.pem").read_bytes()
    shutil.copytree(image, cluster.folder / "clone")
    (tracer := cluster.folder / "copied-spool").hardlink_to(cluster.folder / "clone/spool")
    start_agent(cluster, "clone", cluster.addresses())
    assert tracer.stat().st_nlink == 1, "the clone has kept the spool"
    original.kill()
    original.start()
    until("the original is back", lambda: cluster.servers[0].metric("rebound_workers_joined_total") >= 3)
    assert (image / "tls/cert.pem").read_bytes() == certificate
    assert "another name" not in original.log.read_text()
