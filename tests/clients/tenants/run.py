"""Write to 200 tenants of django-tenants while their cluster grows from three nodes to six.

    ci/conformance

No request may fail, and afterwards no node may store over 60 % of the tenants' rows.
"""

import json
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parents[1]))

from kit import offline  # noqa: E402  # As below.
from kit.cluster.nodes import running_cluster, session  # noqa: E402  # Found just above.
from kit.sharding.rebalancing import wait_moved, wait_no_strays  # noqa: E402  # As above.

from phantomdb.tools.processes import COMMAND  # noqa: E402  # As above.

TENANTS = 200
SHARE_MAX = 0.6
RUN_S = 1_800
HOLDERS = """
    SELECT split_part(table_name::text, '.', 1), nodeport FROM citus_shards
    WHERE table_name::text LIKE '%.notes_note'"""


def grow_under_load(cluster, python, folder):
    """Return the number of each tenant's notes."""
    first = cluster.nodes[0]
    command = map(str, ["timeout", RUN_S, python, "tenant_site.py", first.pg.port, TENANTS])
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(list(command), cwd=folder, text=True, **pipes) as site:
        assert site.stdout.readline() == "writing\n", "the tenants were not created"
        cluster.watch(10)
        for joiner in [cluster.add(wait=False) for _ in range(3)]:
            joiner.wait_ready()
        wait_moved(first, cluster.nodes)
        wait_no_strays(cluster.nodes)
        printed, _ = site.communicate()
    assert site.returncode == 0, "a request failed"
    return Counter(json.loads(printed))


def main():
    offline.isolate()
    with TemporaryDirectory(prefix="tenants-") as directory:
        top = Path(shutil.copytree(HERE, Path(directory, "tenants")))
        python = offline.install_venv(top / "venv", top / "tenants.txt")
        with (
            running_cluster(top / "cluster", command=(*COMMAND, "--network", "shared")) as cluster,
            session(cluster.nodes[0]) as db,
        ):
            db.execute("ALTER DATABASE postgres SET citus.enable_schema_based_sharding = on")
            notes = grow_under_load(cluster, python, top)
            stored = Counter()
            for tenant, port in db.execute(HOLDERS):
                stored[port] += notes[tenant]

    share = max(stored.values()) / notes.total()
    sys.stdout.write(f"{notes.total()} requests passed; the fullest node has {share:.0%}\n")
    assert stored.total() == 3 * notes.total()
    assert share <= SHARE_MAX


if __name__ == "__main__":
    main()
