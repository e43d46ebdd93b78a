"""A real S3 server on loopback, SeaweedFS, and a proxy that breaks connections to it."""

import json
import os
import socket
import subprocess
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

from kit.clients.applications import eventually
from kit.harness.offline import provide_from_conda_forge, require_isolation

from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

ACCESS_KEY, SECRET_KEY = "test-access", "test-secret"


def weed_program() -> Path | None:
    """Return the program of SeaweedFS, installing conda-forge's if possible."""
    prefix = Path(os.environ.get("PHANTOMDB_SEAWEEDFS", "/var/tmp/phantomdb-seaweedfs"))
    is_installed = provide_from_conda_forge(prefix, "weed", "seaweedfs")
    return prefix / "bin" / "weed" if is_installed else None


def point_at(patch, port: int) -> dict[str, str]:
    """Give this process and its children a loopback endpoint and test credentials only."""
    for name in [it for it in os.environ if it.startswith("AWS_")]:
        patch.delenv(name)
    settings = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
        "AWS_ACCESS_KEY_ID": ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        "BOTO_CONFIG": os.devnull,
        "no_proxy": "127.0.0.1",
    }
    for name, value in settings.items():
        patch.setenv(name, value)
    return settings


@contextmanager
def s3_server(program: Path, home: Path):
    """Run the server, and yield the port of its S3 API."""
    require_isolation()
    ports = free_ports(8, RealWorld.make().random)
    credentials = [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]
    user = {"name": "test", "credentials": credentials, "actions": ["Admin"]}
    (home / "s3.json").write_text(json.dumps({"identities": [user]}))
    command = f"""server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir={home} -s3.config=s3.json
        -master.telemetry=false -master.volumeSizeLimitMB=512 -volume.max=16 -s3.port.iceberg=0
        -filer.localSocket=filer.sock -s3.localSocket=s3.sock"""
    names = [
        f"{it}.port{kind}" for it in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")
    ]
    options = [f"-{name}={port}" for name, port in zip(names, ports, strict=True)]
    with (
        (home / "weed.log").open("w") as log,
        subprocess.Popen(
            [program, *command.split(), *options], stdout=log, stderr=log, cwd=home, env={}
        ) as process,
    ):

        def is_listening():
            assert process.poll() is None, (home / "weed.log").read_text()[-2_000:]
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", ports[0])) == 0

        try:
            eventually(is_listening, 180)
            yield ports[0]
        finally:
            process.kill()


class Proxy:
    """Forwards connections to a port, and breaks one for each entry of `cuts`.

    An entry is a direction, "up" or "down", and a text. The connection ends in place of the first
    chunk in that direction that contains the text. While `is_down`, every connection ends.
    """

    def __init__(self, port):
        self.cuts, self.is_down, self.refused = [], False, 0
        self._target = ("127.0.0.1", port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with suppress(OSError), client, socket.create_connection(self._target) as server:
            down = threading.Thread(target=self._copy, args=(server, client, "down"), daemon=True)
            down.start()
            self._copy(client, server, "up")
            down.join()

    def _copy(self, source, target, direction):
        with suppress(OSError):
            while data := source.recv(65_536):
                if self.is_down:
                    self.refused += 1
                    break
                if any(way == direction and text in data for way, text in self.cuts[:1]):
                    self.cuts.pop(0)
                    break
                target.sendall(data)
        for end in (source, target):
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
