"""The metrics of backups, links, sagas and certificates, which must outlast what they watch."""

import math
import subprocess
from contextlib import suppress

import pytest
from kit.backup.backups import PROGRAM, attempt, back_up
from kit.clients.applications import dsn_of, eventually
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.nodes import running_cluster
from prometheus_client.parser import text_string_to_metric_families

import phantomdb
from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.base.world import Address
from phantomdb.client.admin import Admin
from phantomdb.feed import Source
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

pytestmark = pytest.mark.slow


def samples(address, name):
    """Return a metric's values by those of their labels; none while nothing answers."""
    with suppress(PhantomError):
        families = text_string_to_metric_families(Admin(address).ask("GET", "/metrics"))
        found = (it for family in families if family.name == name for it in family.samples)
        return {" ".join(it.labels.values()): it.value for it in found}
    return {}


def test_backups_and_links_that_have_ended_stay_in_the_metrics(tmp_path):
    with running_cluster(tmp_path / "old", nodes=1) as cluster:
        [node] = cluster.nodes
        admin, folder = Admin(node.admin), tmp_path / "backups"

        def ages():
            return samples(node.admin, "phantomdb_backup_age_seconds")

        def states():
            return list(samples(node.admin, "phantomdb_region_link_state"))

        assert eventually(ages) == {"full": math.inf}
        back_up(node, folder)
        back_up(node, folder, "follow")
        eventually(lambda: "changes" in ages())
        link = {"name": "shop", "database": "sales", "state": "running", "lag_ms": 5}
        admin.ask("PUT", "/v1/regions/links", link)
        with Source(admin) as source:
            for hold in source.holds():
                source.release(hold.name)
        node.kill()
        node.start()
        node.wait_ready()
        eventually(lambda: states() == ["sales shop stopped"])
        assert 10 < ages()["changes"] < ages()["full"] < math.inf
        assert samples(node.admin, "phantomdb_region_link_lag_seconds")["sales shop"] > 10
        admin.ask("DELETE", "/v1/regions/links", {"name": "shop", "database": "sales"})
        eventually(lambda: not states())

        with pytest.raises(UsageError, match="kind"):
            admin.ask("PUT", "/v1/backup/done", {"kind": "half", "time_us": 1})
        admin.ask("PUT", "/v1/backup/done", {"kind": "full", "time_us": 10**30})
        eventually(lambda: 0 < ages()["full"] < ages()["changes"])
        assert not samples(node.admin, "phantomdb_certificate_left_seconds")


def test_the_time_left_of_a_certificate_follows_its_renewal(tmp_path):
    made = made_certificates(tmp_path / "certs")
    with certified_cluster(tmp_path, made) as [node]:

        def days_left():
            return round(samples(node.admin, "phantomdb_certificate_left_seconds")[""] / 86_400)

        assert days_left() == 30
        for file in made.node("n1", days=60, where="renewed").iterdir():
            file.replace(made.folder / "node-n1" / file.name)
        eventually(lambda: days_left() == 60)


def test_the_exporter_of_sagas_fails_its_scrapes_when_it_cannot_read(tmp_path):
    address = Address("127.0.0.1", *free_ports(1, RealWorld.make().random))
    saga = phantomdb.Saga("order")
    saga.step(print)
    with (
        running_cluster(tmp_path, nodes=1) as cluster,
        phantomdb.connect(dsn_of(cluster.nodes)) as db,
    ):
        db.sagas.start(saga)
        words = "saga", "metrics", "--dsn", dsn_of(cluster.nodes), "--listen", str(address)
        with subprocess.Popen([*PROGRAM, *words]) as exporter:
            try:
                found = eventually(lambda: samples(address, "phantomdb_sagas"))
                assert found == {"order running": 1}
                assert "cannot listen on" in attempt(*words).stderr
                db.run(lambda it: it.execute("DROP SCHEMA phantom_saga CASCADE"))
                with pytest.raises(PhantomError):
                    Admin(address).ask("GET", "/metrics")
            finally:
                exporter.terminate()
        assert exporter.returncode == 0
