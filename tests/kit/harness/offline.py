"""Keeps tests, and the programs that they start, in a network namespace with no route out.

    python -P tests/kit/harness/offline.py COMMAND..

pytest calls `isolate` when it starts (`kit.harness.acceptance`). Only `install` runs a command in
the original network. This prevents accidents, such as telemetry or a client that outlives its
test's network. It does not confine hostile code.

This module runs before the build, so it imports only the standard library.
"""

import fcntl
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from unittest import SkipTest

#: Begins the name of each device that a test creates. These lead only to the test's namespaces.
DEVICE_PREFIX = "ph_"
#: Set by the user of a machine that forbids namespaces.
HOST_NETWORK = "PHANTOM_HOST_NETWORK"
#: Set by `isolate` for child processes: a path of the namespace that it left.
ORIGINAL_NETWORK = "PHANTOM_ORIGINAL_NETWORK"

#: From linux/sockios.h and linux/if.h.
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1
_DROPPING_TYPES = {"blackhole", "unreachable", "prohibit", "throw"}


class NotIsolated(RuntimeError):
    """A packet from this process might leave the machine."""


def routes_out() -> list[str]:
    """Return the IPv4 and IPv6 routes, of all tables, that may lead outside. Sends no packet."""
    found = []
    for version in "46":
        command = ["ip", "-json", f"-{version}", "route", "show", "table", "all"]
        try:
            listed = subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=60)
        except FileNotFoundError:
            raise NotIsolated("cannot read the routes without ip: install iproute2") from None
        routes = json.loads(listed.stdout or "[]")
        found += [f"IPv{version} {route['dst']}" for route in routes if _may_lead_out(route)]
    return found


def _may_lead_out(route: dict[str, object]) -> bool:
    if route.get("type") in _DROPPING_TYPES:
        return False
    if route["dst"] == "default" or route.keys() & {"gateway", "via"}:
        return True
    device = str(route.get("dev"))
    return device != "lo" and not device.startswith(DEVICE_PREFIX)


def require_isolation() -> None:
    """Raise `NotIsolated` if there is a route out, or skip the test if the user has chosen that."""
    if routes := routes_out():
        refusal = SkipTest if os.environ.get(HOST_NETWORK) else NotIsolated
        raise refusal(f"needs a network with no route out, but this one has {', '.join(routes)}")


def isolate() -> None:
    """Move into a new namespace with only loopback, unless a parent process has done so.

    Call it before starting a thread: existing threads and sockets stay where they are.
    """
    if os.environ.get(HOST_NETWORK):
        return
    if ORIGINAL_NETWORK not in os.environ:
        original = os.open("/proc/self/ns/net", os.O_RDONLY)
        try:
            _unshare()
        except OSError as error:
            raise NotIsolated(
                f"cannot create a network namespace for the tests: {error.strerror}. Run them as "
                "root (in a container: with --privileged), or allow user namespaces. Or set "
                f"{HOST_NETWORK}=1 to use this machine's network, which skips some tests."
            ) from None
        os.environ[ORIGINAL_NETWORK] = f"/proc/{os.getpid()}/fd/{original}"
    require_isolation()


def separate() -> None:
    """Leave the namespace that `isolate` has made for a parent process, for another like it.

    A port that was found free then stays free: no sibling can take it before a server binds it.
    Only root may do this, because other users lose their capabilities with each new program.
    """
    if os.geteuid() == 0 and not os.environ.get(HOST_NETWORK):
        _unshare()


def _unshare() -> None:
    user, group = os.geteuid(), os.getegid()
    os.unshare(os.CLONE_NEWNET | (os.CLONE_NEWUSER if user else 0))

    if user:
        # The user keeps the same IDs, so that tests which need the real root are still skipped.
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        Path("/proc/self/gid_map").write_text(f"{group} {group} 1")

    # Not with `ip`: a child process would not inherit the user namespace's capabilities.
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


def install(command: Sequence[str | Path], *, timeout_s: float = 600, **options) -> None:
    """Run a package manager in the original network; `options` go to `subprocess.run`.

    The caller, which will run the installed program, must be isolated.
    """
    require_isolation()
    original = os.environ.get(ORIGINAL_NETWORK)
    if not original or os.geteuid() != 0:
        raise SkipTest("needs root and a package registry, to install programs")
    outside = ["nsenter", f"--net={original}", "--", *command]
    subprocess.run(outside, check=True, timeout=timeout_s, **options)


#: Checks the version of Node.js, and installs a lock file's packages without running their scripts.
FETCH_NODE_MODULES = [
    *("npm", "ci", "--loglevel=error", "--no-audit", "--no-fund"),
    *("--engine-strict", "--ignore-scripts"),
]


def install_node_modules(folder: Path) -> None:
    """Install the packages of a folder's lock file."""
    install(FETCH_NODE_MODULES, cwd=folder)


#: Checks the versions of Java and Maven, and copies the libraries of a folder's `pom.xml` to `lib`.
FETCH_JARS = [
    *("mvn", "-q", "-B", "-DoutputDirectory=lib", "validate"),
    "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies",
]


def install_venv(venv: Path, *requirements: Path) -> Path:
    """Create an environment from requirement files, and return its interpreter.

    A program that has no build for our Python names an older one in its file, in a comment that
    begins like `# Python 3.12:`. That interpreter comes from conda-forge.
    """
    text = "\n".join(file.read_text() for file in requirements)
    if older := set(re.findall(r"(?m)^# Python (3\.\d+):", text)):
        assert len(older) == 1, f"{requirements} need different Pythons: {sorted(older)}"
        install_from_conda_forge(venv, f"python={older.pop()}", "pip")
    else:
        subprocess.run([sys.executable, "-m", "venv", venv], check=True, timeout=600)

    options = "-q", "--no-compile", "--prefer-binary", "--root-user-action=ignore"
    files = [f"--requirement={file}" for file in requirements]
    install([venv / "bin/python", "-m", "pip", "install", *options, *files])
    return venv / "bin/python"


def install_from_conda_forge(prefix: Path, *packages: str) -> None:
    """Create an environment with micromamba."""
    channel = "--override-channels", "--channel=conda-forge"
    install(["micromamba", "create", "-qy", "-p", prefix, *channel, *packages])


@contextmanager
def installing_in(folder: Path) -> Iterator[None]:
    """Lock a folder against other workers, which would take a half-written file for a whole one."""
    folder.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def provide_from_conda_forge(prefix: Path, program: str, *packages: str) -> bool:
    """Return whether an environment that workers share has a program, installing it if possible."""
    path = prefix / "bin" / program
    with installing_in(prefix.parent):
        if not path.exists() and shutil.which("micromamba"):
            install_from_conda_forge(prefix, *packages)
        return path.exists()


if __name__ == "__main__":
    try:
        isolate()
    except NotIsolated as error:
        sys.exit(str(error))
    for ignored_by_python in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(ignored_by_python, signal.SIG_DFL)
    # The original namespace's descriptor closes here, so the command can install nothing.
    os.execvpe(sys.argv[1], sys.argv[1:], os.environ | {ORIGINAL_NETWORK: ""})
