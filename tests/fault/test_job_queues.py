"""Public job queues and clients that expect failover finish their work while a node is killed.

The programs in `tests/clients/queues` check their own results. Each prints `working` once it is,
goes on until a line on its input reports the kill, and prints `finished` after one more round.
"""

import os
import shutil
import signal
import subprocess
from contextlib import closing, suppress
from pathlib import Path

import pytest
import redis
from kit.cluster.nodes import STATEMENT_S, running_cluster, wait_until
from kit.harness.offline import FETCH_JARS, install, install_node_modules, install_venv
from kit.redis.key_shards import a_follower, kill_a_shard_leader
from kit.redis.resp import Raw, client
from redis.backoff import ConstantBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry
from redis.sentinel import Sentinel

SOURCES = Path(__file__).parents[1] / "clients" / "queues"
RUN_S = 200
PROGRAMS = {
    "rq": ["venv/bin/python", "rq_jobs.py"],
    # Tasks are named after their module, so this one is imported.
    "huey": ["venv/bin/python", "-c", "import huey_tasks; huey_tasks.main()"],
    "channels": ["venv/bin/python", "channels_messages.py"],
    "bullmq": ["node", "bullmq_jobs.js"],
    "node-redis": ["node", "node_redis_cache.js"],
    "sidekiq": ["ruby", "sidekiq_jobs.rb"],
    "spring-session": ["java", "-XX:TieredStopAtLevel=1", "-cp", "lib/*", "IndexedSessions.java"],
}
PATIENT = {"retry": Retry(ConstantBackoff(0.5), 60), "socket_timeout": STATEMENT_S}


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """Give a folder with the programs and their pinned libraries."""
    top = Path(shutil.copytree(SOURCES, tmp_path_factory.mktemp("queues") / "programs"))
    install_node_modules(top)
    install(FETCH_JARS, cwd=top)
    install_venv(top / "venv", *sorted(top.glob("*.txt")))
    return top


@pytest.fixture
def cluster(tmp_path):
    with running_cluster(tmp_path, serves_resp=True) as cluster:
        yield cluster


def run_through_a_kill(top, name, variables, kill):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(
        PROGRAMS[name], cwd=top, env=os.environ | variables, start_new_session=True, **pipes
    ) as program:
        try:
            assert program.stdout.readline() == "working\n"
            kill()
            program.stdin.write("killed\n")
            program.stdin.flush()
            assert program.wait(RUN_S) == 0
            assert int(program.stdout.readline().removeprefix("finished")) >= 16
        finally:
            with suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)  # With its workers.


def announced_primary(cluster):
    """Enable both settings, and return the primary once every node names all others."""
    with client(cluster.nodes[0]) as cache:
        cache.config_set("sentinel-master-name", "main", "cluster-enabled", "yes")
    for node in cluster.nodes:
        with Raw(node.resp.port) as raw:
            wait_until(node, "it knows all", lambda r=raw: len(r("CLUSTER", "SLOTS")[0]) == 5)
            _host, port = raw("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
    return next(it for it in cluster.nodes if it.resp.port == int(port))


@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", PROGRAMS)
def test_a_queue_finishes_every_job_while_the_leader_of_its_keys_is_killed(
    installed, cluster, name
):
    gateway = a_follower(cluster)
    variables = {"REDIS_PORT": str(gateway.resp.port)}
    run_through_a_kill(installed, name, variables, lambda: kill_a_shard_leader(cluster, gateway))
    assert "Traceback" not in gateway.log.read_text()


@pytest.mark.timeout(600)
def test_bullmq_follows_sentinel_when_its_own_node_is_killed(installed, cluster):
    variables = {"SENTINEL_PORTS": ",".join(str(it.resp.port) for it in cluster.nodes)}
    primary = announced_primary(cluster)
    with client(primary) as cache:
        cache.config_set("cluster-enabled", "no")
    run_through_a_kill(installed, "bullmq", variables, primary.kill)


def check_writes_across_a_kill(cache, primary):
    keys = [f"key:{number}" for number in range(40)]
    for key in keys:
        if key == keys[20]:
            with client(primary) as direct:
                assert direct.info("clients")["connected_clients"] > 1, "the client is elsewhere"
            primary.kill()
        assert cache.set(key, key)
        assert cache.hset("{all}hash", key, 1) in (0, 1)  # It may have been sent twice.
    assert [cache.get(key).decode() for key in keys] == keys
    assert sorted(it.decode() for it in cache.scan_iter("key:*")) == sorted(keys)
    assert (cache.hlen("{all}hash"), cache.dbsize()) == (40, 41)


def test_a_sentinel_client_survives_the_kill_of_its_node(cluster):
    primary = announced_primary(cluster)
    survivor = next(it for it in cluster.nodes if it is not primary)
    addresses = [(it.resp.host, it.resp.port) for it in cluster.nodes]
    monitor = Sentinel(addresses, sentinel_kwargs={"retry": None, "socket_timeout": STATEMENT_S})
    with monitor.master_for("main", **PATIENT) as cache, Raw(survivor.resp.port) as listener:
        listener("SUBSCRIBE", "+switch-master")
        check_writes_across_a_kill(cache, primary)
        host, port = monitor.discover_master("main")
        switch = f"main {primary.resp.host} {primary.resp.port} {host} {port}"
        assert listener.read() == [b"message", b"+switch-master", switch.encode()]
    for it in monitor.sentinels:
        it.close()


# The client leaves the connections to a dead node to the garbage collector.
@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_a_cluster_client_survives_the_kill_of_its_node(cluster):
    primary = announced_primary(cluster)
    seeds = [ClusterNode(it.resp.host, it.resp.port) for it in cluster.nodes]
    with closing(RedisCluster(startup_nodes=seeds, **PATIENT)) as cache:
        check_writes_across_a_kill(cache, primary)
        assert cache.xadd("events", {"n": 1}) == cache.xread({"events": 0})[0][1][0][0]


def test_a_node_without_a_majority_names_no_primary(cluster):
    announced_primary(cluster)
    alone, *others = cluster.nodes
    with client(alone) as cache, Raw(alone.resp.port) as raw:
        assert raw("PING") == "+PONG"
        assert cache.ping()
        for node in others:
            node.kill()
        address = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
        wait_until(alone, "it names none", lambda: raw(*address) == "*-1")
        assert cache.sentinel_masters()["main"]["is_odown"]
        with pytest.raises(redis.ResponseError, match="no majority"):
            cache.execute_command("CLUSTER SLOTS")
