"""Runs `phantomdb region link` as a user would, for the demo and the tests."""

import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from phantomdb.tools.demo.regions.cable import Cable
from phantomdb.tools.processes import COMMAND, STOP_S, NodeProcess


class LinkProcess:
    """A link between two nodes' clusters, which can be killed and started again."""

    def __init__(
        self,
        name: str,
        nodes: Sequence[NodeProcess],
        tables: str,
        log: Path,
        *,
        has_cables: bool = False,
    ) -> None:
        """With cables, the link uses only these two nodes, and can be cut off from either."""
        self.log = log
        self._arguments = ["region", "link", name, "--tables", tables]
        self._cables: dict[NodeProcess, list[Cable]] = {}
        self._process: subprocess.Popen[bytes] | None = None
        flags = ("--address", "--sql-address"), ("--other", "--other-sql-address")
        for node, (admin_flag, sql_flag) in zip(nodes, flags, strict=True):
            if has_cables:
                admin, sql = self._cables[node] = [Cable(node.admin), Cable(node.pg)]
                self._arguments += [admin_flag, str(admin.address), sql_flag, str(sql.address)]
            else:
                self._arguments += [admin_flag, str(node.admin)]

    @property
    def process(self) -> subprocess.Popen[bytes]:
        """The process that was started last."""
        assert self._process is not None, "the link was started"
        return self._process

    def start(self, *options: str, environment: Mapping[str, str] | None = None) -> None:
        """Start the process, with extra options for this run."""
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(  # noqa: S603 - our own command, no shell
                [*COMMAND[:-1], *self._arguments, *options],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment,
                process_group=0,
            )

    def kill(self) -> None:
        """Send SIGKILL, and wait until the process is gone."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def stop(self) -> int:
        """Send SIGTERM, and return the exit code."""
        self.process.terminate()
        return self.process.wait(STOP_S)

    def cut(self, node: NodeProcess) -> None:
        """Cut the link off from a node."""
        for cable in self._cables[node]:
            cable.cut()

    def mend(self, node: NodeProcess) -> None:
        """Let the link reach a node again."""
        for cable in self._cables[node]:
            cable.mend()

    def close(self) -> None:
        """End the process and the cables."""
        self.kill()
        for cables in self._cables.values():
            for cable in cables:
                cable.close()
