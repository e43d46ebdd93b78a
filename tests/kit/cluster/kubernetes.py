"""A Kubernetes control plane on loopback, and a stand-in for the kubelet.

etcd, the API server and the controller manager are real, so StatefulSets make pods and volume
claims. The stand-in runs each pod's own commands as local processes, with loopback addresses in
place of its names and ports, and directories in place of its volumes.
A node is no root, and can write only to its own volume.

Every client gets a kubeconfig of this server and an environment of its own, never the machine's.
"""

import base64
import json
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Self
from uuid import uuid4

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from kit.cluster.confined import confined
from kit.cluster.tunnel import tunnel

from phantomdb.base.world import Address
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

#: Where `ci/kubernetes` links the programs.
BIN = Path(sys.executable).parent
START_S = 120
_PORTS = ("5432", "7400", "8008", "6379", "9200")


def has_kubernetes() -> bool:
    return (BIN / "kube-apiserver").exists()


class ControlPlane:
    """The clients of one API server."""

    def __init__(self, directory: Path, port: int) -> None:
        self.directory = directory
        self._port = port
        self.token = uuid4().hex
        self.kubeconfig = self.write_kubeconfig("admin", self.token)
        self.environment = {
            "HOME": str(directory),
            "KUBECONFIG": str(self.kubeconfig),
            "PATH": f"{BIN}:/usr/bin:/bin",
        }

    def write_kubeconfig(self, name: str, token: str) -> Path:
        cluster = {
            "server": f"https://127.0.0.1:{self._port}",
            "certificate-authority": str(self.directory / "tls" / "apiserver.crt"),
        }
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        path = self.directory / f"{name}.kubeconfig"
        path.touch(mode=0o600)
        path.write_text(json.dumps(config))
        return path

    def attempt(self, program: str, *words: object, stdin: str = ""):
        command = [BIN / program, f"--kubeconfig={self.kubeconfig}", *map(str, words)]
        return subprocess.run(
            command,
            input=stdin,
            check=False,
            capture_output=True,
            text=True,
            env=self.environment,
            timeout=START_S,
        )

    def run(self, program: str, *words: object, stdin: str = "") -> str:
        """Run kubectl or helm, which must succeed without a warning."""
        done = self.attempt(program, *words, stdin=stdin)
        assert done.returncode == 0, done.stdout + done.stderr
        assert "Warning" not in done.stderr, done.stderr
        return done.stdout

    def get(self, namespace: str, *what: str):
        return json.loads(self.run("kubectl", "get", "-n", namespace, "-o", "json", *what))

    def create_namespace(self, name: str) -> None:
        """Create a namespace that admits only pods of the restricted security profile."""
        self.run("kubectl", "create", "namespace", name)
        labels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
        self.run("kubectl", "label", "namespace", name, *labels)


@contextmanager
def _process(command: list, log: Path, environment: dict[str, str]) -> Iterator[subprocess.Popen]:
    with (
        log.open("ab") as file,
        subprocess.Popen(command, stdout=file, stderr=file, env=environment) as process,
    ):
        try:
            yield process
        except BaseException as error:
            error.add_note(f"--- end of {log}\n{log.read_text()[-1_500:]}")
            raise
        finally:
            process.kill()


@contextmanager
def control_plane(directory: Path) -> Iterator[ControlPlane]:
    """Run etcd, the API server with RBAC, and the controllers that StatefulSets need."""
    port, client, peer = free_ports(3, RealWorld.make().random)
    plane, key = ControlPlane(directory, port), directory / "accounts.key"
    (directory / "tokens.csv").write_text(f"{plane.token},admin,admin,system:masters\n")
    form = serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL
    pair = rsa.generate_private_key(65_537, 2_048)
    key.write_bytes(pair.private_bytes(*form, serialization.NoEncryption()))
    etcd, peers = f"http://127.0.0.1:{client}", f"http://127.0.0.1:{peer}"
    with ExitStack() as stack:

        def start(program: str, options: str) -> subprocess.Popen:
            command, log = [BIN / program, *options.split()], directory / f"{program}.log"
            return stack.enter_context(_process(command, log, plane.environment))

        start(
            "etcd",
            f"""--data-dir={directory}/etcd --unsafe-no-fsync --listen-client-urls={etcd}
            --advertise-client-urls={etcd} --listen-peer-urls={peers}
            --initial-advertise-peer-urls={peers} --initial-cluster=default={peers}""",
        )
        server = start(
            "kube-apiserver",
            f"""--etcd-servers={etcd} --cert-dir={directory}/tls --secure-port={port}
            --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none
            --token-auth-file={directory}/tokens.csv --authorization-mode=RBAC
            --service-account-key-file={key} --service-account-signing-key-file={key}
            --service-account-issuer=test --service-cluster-ip-range=10.0.0.0/24""",
        )
        deadline = time.monotonic() + START_S
        while plane.attempt("kubectl", "get", "--raw=/readyz").returncode:
            assert server.poll() is None
            assert time.monotonic() < deadline
            time.sleep(1)
        start(
            "kube-controller-manager",
            f"""--kubeconfig={plane.kubeconfig} --secure-port=0 --leader-elect=false
            --controllers=statefulset,serviceaccount,garbagecollector,pvc-protection""",
        )
        yield plane


class Kubelet:
    """Runs the pods of one namespace. It also stands in for the first node in tests' waits.

    Its addresses log in as `postgres`, with a certificate of the authority in `directory/certs`.
    """

    def __init__(self, plane: ControlPlane, namespace: str, directory: Path) -> None:
        self._plane, self._namespace, self.directory = plane, namespace, directory
        ports = iter(free_ports(6 * len(_PORTS), RealWorld.make().random))
        self._ports = [{port: next(ports) for port in _PORTS} for _ in range(6)]
        self._tunnels = ExitStack()
        #: What ends each running pod, by its uid.
        self._pods: dict[str, ExitStack] = {}
        self._starts: dict[str, Iterator[None]] = {}
        self._synced_at = 0.0

    def watch(self, seconds: float) -> None:
        """Start new pods and end deleted ones, at most once a second."""
        time.sleep(seconds)
        if time.monotonic() < self._synced_at + 1:
            return
        pods = {
            it["metadata"]["uid"]: it for it in self._plane.get(self._namespace, "pods")["items"]
        }
        for uid in self._pods.keys() - pods.keys():
            self._pods.pop(uid).close()
        for uid in pods.keys() - self._pods.keys():
            self._pods[uid] = ExitStack()
            self._starts[uid] = self._start(pods[uid], self._pods[uid])
        for uid in self._pods:
            next(self._starts[uid], None)
        self._synced_at = time.monotonic()

    def _start(self, pod, stack: ExitStack) -> Iterator[None]:
        """Start a pod. Yields while an init container runs, since it may wait for other pods."""
        log = self.directory / f"{pod['metadata']['name']}.log"
        for container in pod["spec"]["initContainers"]:
            command, variables = self.command(pod, container), self.environment(pod, container)
            process = stack.enter_context(_process(command, log, variables))
            while process.poll() is None:
                yield
            assert process.returncode == 0, f"{container['name']} has failed"
        [container] = pod["spec"]["containers"]
        command = self.command(pod, container)
        [data] = (it for it in pod["spec"]["volumes"] if "persistentVolumeClaim" in it)
        command = [*confined(self._mount(pod["metadata"], data)), *command]
        stack.enter_context(_process(command, log, self._plane.environment))

    def stop_pods(self) -> None:
        """Kill all containers. The next `watch` starts them again."""
        while self._pods:
            self._pods.popitem()[1].close()

    def __enter__(self) -> Self:
        certs = self.directory / "certs"
        make = [BIN / "phantomdb", "cert", "client", "postgres", f"--certs={certs}"]
        subprocess.run(make, check=True, timeout=START_S)

        def forward(port: str, protocol: str | None = None) -> Address:
            target = Address("localhost", self._ports[0][port])
            return self._tunnels.enter_context(tunnel(target, certs / "clients/postgres", protocol))

        self.pg = forward("5432", "postgresql")
        self.admin, self.resp, self.search = map(forward, ("8008", "6379", "9200"))
        return self

    def __exit__(self, *failure) -> None:
        self._tunnels.close()
        for stack in self._pods.values():
            stack.__exit__(*failure)

    def command(self, pod, container) -> list[str]:
        """Return a container's command, for this machine."""
        return self.localize(pod, container, [*container["command"], *container["args"]])

    def environment(self, pod, container) -> dict[str, str]:
        """Return a container's literal variables, and those of its Secrets."""
        # The domain of the pods has no local counterpart, and only commands use it.
        literal = (it for it in container["env"] if "value" in it and it["name"] != "DOMAIN")
        words = [f"{it['name']}={it['value']}" for it in literal]
        variables = dict(word.split("=", 1) for word in self.localize(pod, container, words))
        for source in container.get("envFrom", ()):
            data = self._plane.get(self._namespace, "secret", source["secretRef"]["name"])["data"]
            variables |= {name: base64.b64decode(it).decode() for name, it in data.items()}
        return self._plane.environment | variables

    def localize(self, pod, container, words) -> list[str]:
        """Replace a container's variables, mount points and addresses in some words."""
        metadata, variables = {"namespace": self._namespace} | pod["metadata"], {}

        def expand(text: str) -> str:
            return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)

        for it in container["env"]:
            field = it.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[it["name"]] = metadata[field.split(".")[1]] if field else expand(it["value"])
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = {
            it["mountPath"]: self._mount(metadata, volumes[it["name"]])
            for it in container["volumeMounts"]
        }
        mounted = re.compile(rf"(?<=[= ])(?:{'|'.join(mounts)})")
        words = (expand(word) for word in words)
        words = (mounted.sub(lambda found: str(mounts[found[0]]), word) for word in words)
        return [self._on_loopback(word, metadata.get("name", "")) for word in words]

    def _on_loopback(self, word: str, pod: str) -> str:
        domain = rf"\.{self._namespace}\.svc\.cluster\.local"

        def address(found: re.Match) -> str:
            ordinal = pod.rpartition("-")[2] if found[0].startswith("[::]") else found[1] or 0
            return f"127.0.0.1:{self._ports[int(ordinal)][found[2]]}" if found[2] else "127.0.0.1"

        hosts = rf"\[::\]|phantomdb-(\d)\.phantomdb-nodes{domain}|phantomdb{domain}"
        local = re.sub(rf"(?:{hosts})(?::(\d+))?", address, word)
        assert ".svc" not in local, "no Service has this name"
        return local

    def _mount(self, metadata, volume) -> Path:
        """Return a volume's directory. That of a claim lasts as long as the claim."""
        owner = metadata.get("uid", "template")
        if claim := volume.get("persistentVolumeClaim"):
            owner = self._plane.get(self._namespace, "pvc", claim["claimName"])["metadata"]["uid"]
        folder = self.directory / f"{owner}-{volume['name']}"
        folder.mkdir(exist_ok=True)
        if secret := volume.get("secret"):
            files = self._plane.get(self._namespace, "secret", secret["secretName"])["data"]
            for name, content in files.items():
                (folder / name).write_bytes(base64.b64decode(content))
        return folder
