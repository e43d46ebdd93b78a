"""Linked clusters and clusters over regions, as tests see them."""

import json
import time
from contextlib import ExitStack, closing, contextmanager
from types import SimpleNamespace

from kit.cluster.availability import command, get
from kit.cluster.far import Between, far_places
from kit.cluster.nodes import WAIT_S, session, wait_until
from kit.transactions.steady import settled

from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.demo.regions.process import LinkProcess
from phantomdb.tools.processes import COMMAND, NodeProcess

BETWEEN_REGIONS = Between(delay_s=0.02, spread_s=0.003)


def rows(node, query):
    with session(node) as db:
        return settled(lambda: db.execute(query).fetchall())


def run_sql(nodes, text):
    for node in nodes:
        with session(node) as db:
            db.execute(text)


def status(node, name):
    """Return a link's entry of `/v1/regions`, or an empty one."""
    return next((it for it in get(node, "/v1/regions")["links"] if it["name"] == name), {})


def wait_for(link, what, holds, seconds=2 * WAIT_S):
    """Wait until something holds, for as long as the link runs."""
    deadline = time.monotonic() + seconds
    while not holds():
        assert link.process.poll() is None, f"the link has ended before {what}"
        assert time.monotonic() < deadline, f"not within {seconds:g} s: {what}"
        time.sleep(0.1)


def wait_state(link, node, name, state):
    wait_for(link, f"it is {state}", lambda: status(node, name).get("state") == state)


def wait_equal(link, nodes, query):
    """Wait until a query has the same result in both clusters, and return it."""
    found = []

    def is_equal():
        found[:] = [rows(node, query) for node in nodes]
        return found[0] == found[1]

    try:
        wait_for(link, f"{query} is equal", is_equal)
    except AssertionError as error:
        differing = [
            [row for row in one if row not in other] for one, other in (found, found[::-1])
        ]
        error.add_note(f"only in one: {differing[0][:10]}\nonly in the other: {differing[1][:10]}")
        raise
    return found[0]


@contextmanager
def linked(name, nodes, tables, directory, **options):
    """Give a link that is not started yet. A failure shows the end of its output."""
    with closing(LinkProcess(name, nodes, tables, directory / f"{name}.log", **options)) as link:
        try:
            yield link
            assert "Traceback" not in link.log.read_text()
        except BaseException as error:
            if link.log.exists():
                error.add_note(f"--- end of {link.log}\n{link.log.read_text()[-3_000:]}")
            raise


@contextmanager
def cluster_over(directory, regions):
    """Run a node in a network namespace for each entry of `regions`, with delay between regions.

    Gives `nodes` and `node` as a `Cluster` has them, and `places` and `regions` by node name.
    """
    with far_places(BETWEEN_REGIONS, len(regions), regions=regions) as places, ExitStack() as stack:
        nodes = [
            NodeProcess(
                f"n{number}",
                directory / f"n{number}",
                pg=Address(place.host, 5432),
                peer=Address(place.host, 7400),
                admin=Address(place.host, 8008),
                join=[Address(each.host, 7400) for each in places],
                clock=RealWorld.make().clock,
                command=place.command(
                    *COMMAND, "--insecure", "--network", "wan", "--labels", f"region={region}"
                ),
            )
            for number, (place, region) in enumerate(zip(places, regions, strict=True), 1)
        ]
        for node in nodes:
            node.start()
            stack.callback(node.wait_stopped, 0)
        try:
            for node in nodes:
                node.wait_ready()
            names = [node.name for node in nodes]
            yield SimpleNamespace(
                nodes=nodes,
                node=dict(zip(names, nodes, strict=True)).get,
                places=dict(zip(names, places, strict=True)),
                regions=dict(zip(names, regions, strict=True)),
            )
        except BaseException as error:
            for node in nodes:
                error.add_note(f"--- end of {node.log}\n{node.log_tail()}")
            raise


def replica_regions(cluster):
    """Return the distinct sorted lists of the regions that have a group's replicas."""
    groups = view.look(cluster.nodes[0].admin, WAIT_S).groups
    return {tuple(sorted(cluster.regions[it.node] for it in group.replicas)) for group in groups}


def wait_leaders_in(cluster, region, asked):
    def is_so():
        groups = view.ask(asked.admin, WAIT_S).groups
        return {cluster.regions.get(group.leader) for group in groups} == {region}

    wait_until(asked, f"all leaders are in {region}", is_so, seconds=3 * WAIT_S)


def conflicts(node, name):
    listed = command(node, "region", "conflicts", "--link", name, "--json")
    assert listed.returncode == 0, listed.stderr
    return [json.loads(line) for line in listed.stdout.splitlines()]


def refusal(link, *options):
    """Run a link that must not start, and return its last two lines."""
    link.start(*options)
    assert link.process.wait(WAIT_S) in (2, 3)
    return "\n".join(link.log.read_text().splitlines()[-2:])
