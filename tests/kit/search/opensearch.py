"""A real OpenSearch, as an oracle and as a peer in benchmarks. It needs Maven, micromamba and root.

Release 2 scores hits as Elasticsearch 8 does, and release 3 does not. It cannot start without the
Security Manager, which Java 24 removed, so it gets a Java of its own from conda-forge.
"""

import os
import shutil
import subprocess
import time
import zipfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from kit.harness.offline import install, installing_in, provide_from_conda_forge, require_isolation
from kit.search.indexes import send

from phantomdb.base.world import Address
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

VERSION = "2.19.6"
ARTIFACT = f"org.opensearch.distribution.integ-test-zip:opensearch:{VERSION}:zip"
COPY_GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy"
#: That archive has no modules. These libraries make some, by the class of each one's plugin.
MODULES = {
    "org.opensearch.index.reindex.ReindexPlugin": (
        f"org.opensearch.plugin:reindex-client:{VERSION}",
        f"org.opensearch.client:opensearch-rest-client:{VERSION}",
        f"org.opensearch:opensearch-ssl-config:{VERSION}",
        "org.apache.httpcomponents:httpcore:4.4.16",
        "org.apache.httpcomponents:httpcore-nio:4.4.16",
        "org.apache.httpcomponents:httpclient:4.5.14",
        "org.apache.httpcomponents:httpasyncclient:4.1.5",
    ),
    "org.opensearch.analysis.common.CommonAnalysisPlugin": (
        f"org.opensearch.plugin:analysis-common:{VERSION}",
    ),
    "org.opensearch.index.mapper.MapperExtrasPlugin": (
        f"org.opensearch.plugin:mapper-extras-client:{VERSION}",
    ),
}
#: The plugins for `knn_vector` and `hybrid`. They lack native code, so only Lucene's engine works.
VECTOR_PLUGINS = ("opensearch-knn", "neural-search")
#: The release that OpenSearch's own distribution bundles.
JAVA_VERSION = 21
START_S = 240.0
#: OpenSearch refuses to run as root.
USER = "nobody"
_CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "phantomdb"


class OpenSearchServer(NamedTuple):
    """A running server. `search` is its HTTP address, as on a node."""

    search: Address
    pid: int


def has_opensearch() -> bool:
    """Whether OpenSearch can run here."""
    return os.geteuid() == 0 and all(map(shutil.which, ("mvn", "micromamba")))


def download(artifact: str) -> Path:
    """Return a file of Maven Central, from the cache if it is there."""
    _, name, version, *packaging = artifact.split(":")
    file = _CACHE / f"{name}-{version}.{packaging[0] if packaging else 'jar'}"
    with installing_in(_CACHE):
        if not file.exists():
            options = f"-Dartifact={artifact}", f"-DoutputDirectory={_CACHE}"
            install(["mvn", "-q", "-B", COPY_GOAL, *options], cwd=_CACHE)
    return file


def _java_home() -> Path:
    """Return the home of OpenSearch's Java, which is installed at its first use."""
    # `USER` must be able to read it, which rules out root's own cache.
    prefix = Path(f"/var/tmp/phantomdb-java-{JAVA_VERSION}")
    provide_from_conda_forge(prefix, "java", f"openjdk={JAVA_VERSION}")
    return prefix / "lib" / "jvm"


def _add_module(home: Path, plugin: str) -> None:
    module = home / "modules" / plugin
    module.mkdir()
    for artifact in MODULES[plugin]:
        shutil.copy(download(artifact), module)
    properties = {
        "name": plugin,
        "description": plugin,
        "classname": plugin,
        "version": VERSION,
        "opensearch.version": VERSION,
        "java.version": 11,
    }
    text = "".join(f"{name}={it}\n" for name, it in properties.items())
    (module / "plugin-descriptor.properties").write_text(text)


def _add_plugin(home: Path, name: str) -> None:
    with zipfile.ZipFile(download(f"org.opensearch.plugin:{name}:{VERSION}.0:zip")) as archive:
        archive.extractall(home / "plugins" / name)
    # One of them adds functions to the module for scripts, which is absent.
    descriptor = home / "plugins" / name / "plugin-descriptor.properties"
    descriptor.write_text(descriptor.read_text().replace("=lang-painless", "="))


@contextmanager
def opensearch(*java_options: str, plugins: Sequence[str] = ()) -> Iterator[OpenSearchServer]:
    """Run a fresh single node with a heap of 1 GiB."""
    require_isolation()
    # Under /tmp: its user must reach it, and pytest's directories are root's alone.
    with TemporaryDirectory(prefix="phantomdb-opensearch-") as top:
        with zipfile.ZipFile(download(ARTIFACT)) as archive:
            archive.extractall(top)
        [home] = Path(top).iterdir()
        for plugin in MODULES:
            _add_module(home, plugin)
        for name in plugins:
            _add_plugin(home, name)
        subprocess.run(["chmod", "-R", "u+x", home / "bin"], check=True)
        subprocess.run(["chown", "-R", USER, top], check=True)
        port, transport = free_ports(2, RealWorld.make().random)
        settings = {
            "discovery.type": "single-node",
            "network.host": "127.0.0.1",
            "http.port": port,
            "transport.port": transport,
            "cluster.routing.allocation.disk.threshold_enabled": "false",
        }
        environment = {
            "PATH": "/usr/bin:/bin",
            "OPENSEARCH_JAVA_HOME": str(_java_home()),
            "OPENSEARCH_JAVA_OPTS": " ".join(("-Xms1g", "-Xmx1g", *java_options)),
            "OPENSEARCH_TMPDIR": top,
        }
        command = [
            home / "bin" / "opensearch",
            *(f"-E{name}={it}" for name, it in settings.items()),
        ]
        log = Path(top) / "output"
        with log.open("wb") as out:
            process = subprocess.Popen(
                command, user=USER, env=environment, cwd=home, stdout=out, stderr=out
            )
        try:
            address, deadline = Address("127.0.0.1", port), time.monotonic() + START_S
            while not _is_ready(address):
                assert process.poll() is None, log.read_text()[-2_000:]
                assert time.monotonic() < deadline, f"OpenSearch is not ready after {START_S} s"
                time.sleep(0.25)
            yield OpenSearchServer(address, process.pid)
        finally:
            process.kill()
            process.wait()


def _is_ready(address: Address) -> bool:
    with suppress(OSError):
        return send(address, "GET", "/_cluster/health?wait_for_status=green")[0] == 200
    return False
