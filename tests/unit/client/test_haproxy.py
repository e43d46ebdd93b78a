"""The HAProxy file checks each member at an address that reaches that member."""

import pytest

from phantomdb.base.errors import Refused
from phantomdb.base.world import Address
from phantomdb.client.view import Member
from phantomdb.tools.haproxy import Frontends, configuration

FRONTS = Frontends(*(Address("127.0.0.1", port) for port in (5000, 5001, 5002, 7000)))


def member(name: str, host: str, admin: str) -> Member:
    """Return a member with an SQL host and an admin host."""
    return Member(name, "replica", "streaming", host, 5432, f"http://{admin}:5434/", 1, 0)


@pytest.mark.parametrize("admin", ["127.0.0.1", "127.0.0.2", "[::1]", "localhost"])
@pytest.mark.parametrize("host", ["10.0.0.2", "db2.example", "fd00::2"])
def test_an_outside_member_with_its_admin_listener_on_loopback_is_refused(
    host: str, admin: str
) -> None:
    members = [member("n1", "10.0.0.1", "10.0.0.1"), member("n2", host, admin)]
    with pytest.raises(Refused, match="cannot check n2") as refused:
        configuration(members, FRONTS)
    assert host in refused.value.message
    assert "--listen-admin" in refused.value.hint


@pytest.mark.parametrize(
    ("host", "admin", "server"),
    [
        ("127.0.0.1", "127.0.0.1", "127.0.0.1:5432 check port 5434"),
        ("127.0.0.2", "127.0.0.1", "127.0.0.2:5432 check addr 127.0.0.1:5434 port 5434"),
        ("10.0.0.1", "10.0.0.1", "10.0.0.1:5432 check port 5434"),
        ("10.0.0.1", "10.1.0.1", "10.0.0.1:5432 check addr 10.1.0.1:5434 port 5434"),
        ("127.0.0.1", "10.1.0.1", "127.0.0.1:5432 check addr 10.1.0.1:5434 port 5434"),
    ],
)
def test_every_other_layout_gets_its_file(host: str, admin: str, server: str) -> None:
    assert configuration([member("n1", host, admin)], FRONTS).count(f"server n1 {server}\n") == 3


def test_only_names_that_dns_can_know_are_resolved_at_run_time() -> None:
    hosts = ("db1.example", "10.0.0.2", "localhost")
    members = [member(f"n{number}", host, host) for number, host in enumerate(hosts)]
    text = configuration(members, FRONTS)
    assert "resolvers names\n    parse-resolv-conf\n" in text
    assert text.count("db1.example:5432 check port 5434 resolvers names init-addr libc,none\n") == 3
    assert text.count("init-addr") == 3
    assert "resolvers" not in configuration(members[1:], FRONTS)
    assert "resolvers" not in configuration(members, FRONTS, resolves=False)
