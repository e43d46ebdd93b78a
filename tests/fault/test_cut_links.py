"""Cuts one link between real nodes under transfers across shards: every node must keep serving."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import psycopg
import pytest
import redis
from kit.cluster import console
from kit.cluster.certified import made_certificates
from kit.cluster.far import near_places
from kit.cluster.gauges import metric
from kit.cluster.nodes import LOOK_S, ROWS_GROUP, leader_of, session, wait_until
from kit.cluster.runbooks import command_of, quoted_in
from kit.redis import resp
from kit.search import indexes as search
from kit.sharding.spread import distribute
from kit.transactions.bank import Books, Tellers, audit, open_bank
from kit.transactions.steady import LEADER_CHANGED

from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess

RUNBOOK = "Two nodes cannot reach each other"
SERVES_WITHIN_S = 10
DOCUMENTS = 12


@contextmanager
def separate_nodes(directory, count, *, has_tls=False):
    """Run nodes in networks of their own, and yield the place of each."""
    certificates = made_certificates(directory)
    with near_places(count) as places, ExitStack() as stack:
        place_of = {}
        for number, place in enumerate(places, 1):
            ports = {"pg": 5432, "peer": 7000, "admin": 8008, "resp": 6379, "search": 9200}
            name = f"n{number}"
            tls = ("--certs", str(certificates.node(name))) if has_tls else ()
            node = NodeProcess(
                name,
                directory / name,
                join=[Address(it.host, ports["peer"]) for it in places],
                clock=RealWorld.make().clock,
                command=place.command(*COMMAND, "--insecure", *tls),
                **{kind: Address(place.host, port) for kind, port in ports.items()},
            )
            node.start()
            stack.callback(node.stop)
            place_of[node] = place
        for node in place_of:
            node.wait_ready()
        yield place_of


@contextmanager
def cut(place_of, *directions):
    with ExitStack() as stack:
        for sender, receiver in directions:
            stack.enter_context(place_of[sender].cut_from([place_of[receiver]]))
        yield


def create_probes(nodes):
    with session(nodes[0]) as db:
        db.execute("CREATE TABLE visits (node text)")
        db.execute("CREATE TABLE probes (id int, node text, PRIMARY KEY (id, node))")
        distribute(db, "probes", "id", shards=6)
    with search.client_of(nodes[0]) as client:
        search.load(client, search.corpus(DOCUMENTS), shards=6, replicas=2, name="spread")
    search.wait_green(nodes[0])


def serves(node):
    """Whether SQL, Redis and search reach all of their groups through a node."""
    try:
        with session(node) as db, resp.client(node) as cache:
            db.execute("INSERT INTO visits VALUES ($1)", [node.name])
            fill = "INSERT INTO probes SELECT generate_series(1, 40), $1"
            db.execute(fill, [f"{node.name} {time.monotonic_ns()}"])
            assert cache.incr(node.name) == int(cache.get(node.name))
    except psycopg.Error as error:
        if error.sqlstate not in LEADER_CHANGED:
            raise
        return False
    except redis.ResponseError:
        return False
    status, reply = search.send(node.search, "GET", "/spread/_count")
    return status == 200 and reply["count"] == DOCUMENTS


def seconds_until_all_serve(nodes):
    began = time.monotonic()
    with ThreadPoolExecutor(len(nodes)) as threads:
        list(threads.map(lambda it: wait_until(it, f"{it.name} serves", lambda: serves(it)), nodes))
    return time.monotonic() - began


def impaired(node):
    return view.ask(node.admin, LOOK_S).impaired_links


def wait_for_relay(nodes, a, b):
    """Return the node that relays a link, once all nodes report it and no other link."""
    ends = tuple(sorted((a.name, b.name)))
    expected = {(view.Link(ends, quoted_in(RUNBOOK, "routed"), it.name),): it for it in nodes}
    wait_until(a, "all show the detour", lambda: all(impaired(it) in expected for it in nodes))
    return expected[impaired(a)]


def check_reports(a, b, relay):
    words = f"link between {' and '.join(sorted((a.name, b.name)))} is routed through {relay.name}"
    command = [*COMMAND[:-1], *command_of(RUNBOOK, "status", address=relay.admin)]
    status = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert (status.returncode, words in status.stdout) == (1, True), status.stdout
    assert words in console.fetch(b, "/ui")[1]
    assert metric(a, f'phantomdb_peer_link_impaired{{peer="{b.name}",state="routed"}}') == 1


@pytest.mark.timed
@pytest.mark.parametrize("directions", [1, 2], ids=["one way", "both ways"])
@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "tls"])
@pytest.mark.parametrize("count", [3, 5])
def test_every_node_serves_while_one_link_is_cut(
    tmp_path, count, has_tls, directions, record_property
):
    with separate_nodes(tmp_path, count, has_tls=has_tls) as place_of:
        nodes, books = list(place_of), Books()
        cluster = SimpleNamespace(nodes=nodes, node={it.name: it for it in nodes}.get)
        open_bank(cluster)
        create_probes(nodes)
        seconds_until_all_serve(nodes)
        a = leader_of(cluster, ROWS_GROUP)
        b = nodes[(nodes.index(a) + (1 if has_tls else -1)) % count]
        with Tellers(cluster, books):
            with cut(place_of, *[(a, b), (b, a)][:directions]):
                outages_s = [seconds_until_all_serve(nodes)]
                books.wait_for(10, through=nodes)
                relay = wait_for_relay(nodes, a, b)
                check_reports(a, b, relay)
                if count > 3:
                    relay.kill()
                    nodes = [it for it in nodes if it is not relay]
                    outages_s.append(seconds_until_all_serve(nodes))
                    wait_for_relay(nodes, a, b)
                    books.wait_for(10, through=nodes)
            wait_until(a, "the link is direct", lambda: not any(map(impaired, nodes)))
            books.wait_for(10, through=nodes)
        audit(nodes, books)
    record_property("outages_s", outages_s)
    assert max(outages_s) < SERVES_WITHIN_S


def test_without_a_route_the_error_and_the_status_name_the_nodes(tmp_path):
    with separate_nodes(tmp_path, 3) as place_of:
        a, b, c = place_of
        with session(a) as db:
            db.execute("CREATE TABLE notes (id int PRIMARY KEY)")
            with cut(place_of, (a, b), (a, c)):
                wait_until(a, "n1 is cut off", lambda: not view.is_ready(a.admin, LOOK_S))
                words = quoted_in(RUNBOOK, "this node cannot reach").replace("NAME", "n2, n3")
                with pytest.raises(psycopg.Error, match=words):
                    db.execute("SELECT * FROM notes WHERE id = 1")
                assert {"n2 is silent", "n3 is silent"} <= {*view.ask(a.admin, LOOK_S).problems()}


def test_a_node_that_restarts_during_a_cut_finds_the_detour(tmp_path):
    with separate_nodes(tmp_path, 3) as place_of:
        a, b, c = place_of
        b.stop()
        with cut(place_of, (a, b), (b, a)):
            b.start()
            b.wait_ready()
            assert wait_for_relay([a, b, c], a, b) is c
            check_reports(a, b, c)


def test_two_nodes_keep_a_quorum_when_their_relay_hangs_after_the_cut_has_healed(tmp_path):
    with separate_nodes(tmp_path, 3) as place_of:
        a, b, c = place_of
        create_probes([a, b, c])
        with cut(place_of, (a, b), (b, a)):
            wait_for_relay([a, b, c], a, b)
        c.pause()
        try:
            seconds_until_all_serve([a, b])
        finally:
            c.resume()
