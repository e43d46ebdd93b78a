"""The flags, routes, JSON keys and metric names of every recorded release are still there."""

import json
import sys
from pathlib import Path

import pytest
from kit.cluster import running_cluster
from kit.gauges import answer_of
from upgrade import interface, surfaces

from phantomdb.tools.processes import NodeProcess

RECORDED = sorted(Path(__file__).parent.glob("*/interface.json"))
LOOKS_MAX = 5


@pytest.fixture(scope="module")
def today(tmp_path_factory: pytest.TempPathFactory) -> dict[str, set[str]]:
    """Observe the installed package. Some keys appear only once the members have caught up."""
    found = {"flags": interface.flags(sys.executable)}
    wanted = {key for file in RECORDED for key in json.loads(file.read_text())["json_keys"]}
    with running_cluster(tmp_path_factory.mktemp("interface"), **surfaces.LISTENERS) as cluster:
        for _ in range(LOOKS_MAX):
            for kind, names in interface.served(sys.executable, cluster).items():
                found.setdefault(kind, set()).update(names)
            if wanted <= found["json_keys"]:
                break
    return found


@pytest.mark.parametrize("kind", ["flags", "routes", "json_keys", "metrics"])
@pytest.mark.parametrize("file", RECORDED, ids=lambda file: file.parent.name)
def test_nothing_of_a_release_is_gone(file: Path, kind: str, today: dict[str, set[str]]) -> None:
    released = json.loads(file.read_text())[kind]
    assert released
    assert sorted(set(released) - today[kind]) == []


def test_the_key_cluster_of_the_first_release_is_the_id_in_hexadecimal(node: NodeProcess) -> None:
    cluster_id = int(answer_of(node, "/patroni")["database_system_identifier"])
    assert answer_of(node, "/cluster")["cluster"] == f"{cluster_id:016x}"
