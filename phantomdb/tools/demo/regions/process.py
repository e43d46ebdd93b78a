"""Runs `phantomdb region link` as a user would, for the demo and the tests."""

from collections.abc import Sequence
from pathlib import Path

from phantomdb.tools.demo.regions.cable import Cable
from phantomdb.tools.processes import PHANTOMDB, NodeProcess, Program


class LinkProcess(Program):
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
        command = [*PHANTOMDB, "region", "link", name, "--tables", tables]
        self._cables: dict[NodeProcess, list[Cable]] = {}
        flags = ("--address", "--sql-address"), ("--other", "--other-sql-address")
        for node, (admin_flag, sql_flag) in zip(nodes, flags, strict=True):
            if has_cables:
                admin, sql = self._cables[node] = [Cable(node.admin), Cable(node.pg)]
                command += [admin_flag, str(admin.address), sql_flag, str(sql.address)]
            else:
                command += [admin_flag, str(node.admin)]
        super().__init__(command, log)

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
