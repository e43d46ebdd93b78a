"""Logger names are part of the interface: operators filter logs by them.

They are written out, so that moving a module does not rename its logger.
"""

import ast
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "phantomdb"
#: Add the name of a new logger here. A name that a release has used never changes.
NAMES = {
    "phantomdb.caching.scripts.evaluation",
    "phantomdb.caching.service",
    "phantomdb.caching.space.settings",
    "phantomdb.cluster.activity",
    "phantomdb.cluster.availability.event_history",
    "phantomdb.cluster.control",
    "phantomdb.cluster.formation",
    "phantomdb.cluster.greetings",
    "phantomdb.cluster.joining.admission",
    "phantomdb.cluster.joining.directory",
    "phantomdb.cluster.joining.discovery",
    "phantomdb.cluster.links",
    "phantomdb.cluster.membership",
    "phantomdb.cluster.rebalancing.controller",
    "phantomdb.cluster.rebalancing.functions",
    "phantomdb.cluster.scaling.controller",
    "phantomdb.consensus.snapshots",
    "phantomdb.console.service",
    "phantomdb.feed",
    "phantomdb.large_objects",
    "phantomdb.node.analyzer",
    "phantomdb.node.corrections",
    "phantomdb.node.events",
    "phantomdb.node.housekeeping",
    "phantomdb.node.launch",
    "phantomdb.node.listeners.certificates",
    "phantomdb.node.listeners.listening",
    "phantomdb.node.logs.clocks",
    "phantomdb.node.logs.disks",
    "phantomdb.node.logs.statements",
    "phantomdb.node.serving",
    "phantomdb.node.serving.calls",
    "phantomdb.node.serving.child",
    "phantomdb.node.serving.supervisor",
    "phantomdb.node.stopping",
    "phantomdb.regions",
    "phantomdb.repair",
    "phantomdb.sagas",
    "phantomdb.search.indexes.catalog",
    "phantomdb.search.rest.service",
    "phantomdb.search.shards.peers",
    "phantomdb.publications",
    "phantomdb.serve.admin.dispatch",
    "phantomdb.serve.admin.login",
    "phantomdb.serve.admin.patroni",
    "phantomdb.session.decisions",
    "phantomdb.subscriptions",
    "phantomdb.transactions.deadlock",
    "phantomdb.transactions.prepared",
}


def arguments() -> list[ast.expr]:
    """Return the argument of every `getLogger` call in the package."""
    return [
        argument
        for path in sorted(PACKAGE.rglob("*.py"))
        if "getLogger" in (text := path.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("getLogger")
        for argument in node.args
    ]


def test_no_logger_is_named_after_its_module() -> None:
    assert not [ast.unparse(it) for it in arguments() if not isinstance(it, ast.Constant)]


def test_the_loggers_keep_their_names() -> None:
    used = {it.value for it in arguments() if isinstance(it, ast.Constant)}
    assert {name for name in used if name.startswith("phantomdb")} == NAMES
