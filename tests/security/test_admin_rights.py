"""Authorisation and auditing in the admin API."""

import base64
import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import psycopg
import pytest
from click.testing import CliRunner
from kit.backup.backups import attempt
from kit.cluster.availability import settled
from kit.cluster.certified import Made, certified_cluster, made_certificates
from kit.cluster.console import fetch
from kit.cluster.nodes import wait_until

from phantomdb.cli import main
from phantomdb.client.admin import Admin
from phantomdb.server.admin.dispatch import ROUTES
from phantomdb.tools.processes import NodeProcess

PASSWORD = "a wörd: of theirs"
#: Each has one power more than the one before.
ROLES = ("guest", "monitor", "operator", "admin")
#: The routes that need a login, by the least role that may use them.
PATHS = {
    role: [" ".join(it) for it, (power, _) in ROUTES.items() if power.role == f"phantom_{role}"]
    for role in ROLES[1:]
}
#: The reads that reveal secrets or rows, and the actions that destroy something or grant access.
FOR_ADMINS = {
    "PUT /config",
    "POST /reinitialize",
    "POST /v1/nodes/remove",
    "GET /v1/audit",
    "GET /v1/tokens",
    "POST /v1/tokens",
    "DELETE /v1/tokens",
    "POST /v1/changes",
    "POST /v1/backup/page",
}
COMMANDS = {
    "monitor": ["decision list", "decision explain"],
    "operator": [
        "ha switchover --yes",
        "ha switchover --cancel",
        "ha failover --candidate n1 --yes",
        "ha pause",
        "ha resume",
        "stop --yes",
    ],
    "admin": ["audit", "token list", "token create admin", "token revoke 1"],
}

pytestmark = pytest.mark.slow


@dataclass
class Guarded:
    """A cluster that trusts nobody."""

    nodes: list[NodeProcess]
    made: Made
    db: psycopg.Connection
    #: A client with TLS but no credentials.
    stranger: Admin
    tokens: dict[str, str]

    def certified(self, role: str) -> Admin:
        return replace(self.stranger, certs=Path(self.made.client(role)["sslcert"]).parent)

    def token(self, role: str, seconds: int = 3_600) -> str:
        made = self.certified("postgres").ask(
            "POST", "/v1/tokens", {"role": role, "seconds": seconds}
        )
        return str(json.loads(made)["token"])

    def logins(self, role: str) -> list[Admin]:
        by_password = replace(self.stranger, user=role, password=PASSWORD)
        return [by_password, replace(self.stranger, token=self.tokens[role]), self.certified(role)]

    def audit(self) -> list[dict[str, str]]:
        return list(json.loads(self.certified("admin").ask("GET", "/v1/audit?limit=1000")))


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    folder = tmp_path_factory.mktemp("guarded")
    made = made_certificates(folder)
    with (
        certified_cluster(folder, made, nodes=3) as nodes,
        psycopg.connect(
            host="localhost", port=nodes[1].pg.port, autocommit=True, **made.client("postgres")
        ) as db,
    ):
        for role in ROLES:
            db.execute(f"CREATE ROLE phantom_{role}")
            db.execute(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}' IN ROLE phantom_{role}")
        found = Guarded(nodes, made, db, Admin(nodes[0].admin, certs=folder / "node-n1"), {})
        found.tokens = {role: found.token(role) for role in ROLES} | {
            "late": found.token("admin", 1)
        }
        late = replace(found.stranger, token=found.tokens["late"])
        wait_until(nodes[0], "a token expires", lambda: late.exchange("GET", "/config")[0] == 401)
        yield found
        kept = json.dumps(found.audit()) + "".join(node.log.read_text() for node in nodes)
    basic = [base64.b64encode(f"{role}:{PASSWORD}".encode()).decode() for role in ROLES]
    assert "is refused" in kept
    for secret in ("of theirs", "SCRAM-SHA-256$", *basic, *found.tokens.values()):
        assert secret not in kept


def test_a_monitor_only_reads_and_an_operator_gains_no_access() -> None:
    assert [route for route, (power, _) in ROUTES.items() if not power] == [("GET", "/history")]
    assert all(path.startswith("GET ") for path in PATHS["monitor"])
    assert set(PATHS["admin"]) >= FOR_ADMINS


def test_each_path_is_refused_to_all_but_its_roles(guarded: Guarded) -> None:
    stranger, before = guarded.stranger, guarded.audit()
    nobodies = [
        stranger,
        replace(stranger, token=guarded.tokens["late"]),
        replace(stranger, token="phantom_0"),
        replace(stranger, token=guarded.tokens["admin"], certs=None),
        guarded.certified("unknown"),
    ]
    for first, paths in PATHS.items():
        for path in paths:
            # An invalid body, so that an authorised request has no effect.
            request = (*path.split(), {"no": "sense"})
            assert {api.exchange(*request)[0] for api in nobodies} == {401}, path
            for role in ROLES:
                may = ROLES.index(role) >= ROLES.index(first)
                found = {api.exchange(*request)[0] for api in guarded.logins(role)}
                assert found <= ({200, 400, 404, 501} if may else {403}), (path, role)
    more = {"postgresql": {"parameters": {"search_path": "theirs"}}}
    assert guarded.certified("operator").exchange("PATCH", "/config", more)[0] == 403
    assert guarded.audit() == before


def test_each_command_is_refused_likewise(guarded: Guarded) -> None:
    api = ["--address", str(guarded.stranger.address), "--certs", str(guarded.stranger.certs)]
    for first, commands in COMMANDS.items():
        too_low = guarded.tokens[ROLES[ROLES.index(first) - 1]]
        for command in commands:
            for token, code in (
                ("", "28P01"),
                (guarded.tokens["late"], "28P01"),
                (too_low, "42501"),
            ):
                ran = CliRunner().invoke(
                    main, command.split() + api, env={"PHANTOMDB_TOKEN": token}
                )
                assert (ran.exit_code, code in ran.output) == (3, True), (command, ran.output)
    for command in ("audit", "token list", "decision list", "node list", "node show n1"):
        ran = CliRunner().invoke(main, [*command.split(), *api, "--user", "admin"], input=PASSWORD)
        assert ran.exit_code == 0, ran.output


def test_health_needs_no_login_encrypted_or_not(guarded: Guarded) -> None:
    for api in (guarded.stranger, replace(guarded.stranger, certs=None)):
        for path in ("/health", "/patroni", "/cluster", "/history", "/metrics"):
            assert api.exchange("GET", path)[0] == 200


def test_each_action_has_an_audit_row(guarded: Guarded) -> None:
    old, new, _ = settled(guarded.nodes)
    later, api = "2999-01-01T00:00Z", guarded.logins("admin")[0]
    before = len(guarded.audit())
    token = json.loads(api.ask("POST", "/v1/tokens", {"role": "monitor"}))
    acts = [
        ("DELETE /v1/tokens", {"id": token["id"]}),
        ("PATCH /config", {"pause": True}),
        ("PUT /config", {}),
        ("POST /switchover", {"leader": old.name, "scheduled_at": later}),
        ("DELETE /switchover", None),
        ("POST /restart", {"schedule": later}),
        ("DELETE /restart", None),
        ("POST /reload", None),
        ("POST /failover", {"candidate": new.name}),
        ("POST /sigterm", {"grace_s": 0}),
    ]
    for act, body in acts:
        api.ask(*act.split(), body)
    assert guarded.nodes[0].wait_stopped() == 0
    guarded.nodes[0].start()
    guarded.nodes[0].wait_ready()
    rows = guarded.audit()[before:]
    assert [row["act"] for row in rows] == ["POST /v1/tokens", *(act for act, _ in acts)]
    assert {(row["role"], row["login"], row["node"]) for row in rows} == {
        ("admin", "password", "n1")
    }
    assert replace(guarded.stranger, token=token["token"]).exchange("GET", "/config")[0] == 401


def test_a_login_follows_its_role_at_once(guarded: Guarded) -> None:
    making = "CREATE ROLE passing LOGIN IN ROLE phantom_monitor"
    guarded.db.execute(making)
    api = replace(guarded.stranger, token=guarded.token("passing"))
    for change, wanted in (
        ("SELECT", 200),
        ("REVOKE phantom_monitor FROM passing", 403),
        ("ALTER ROLE passing SET phantom.login_from = '10.0.0.0/8'", 401),
        ("DROP ROLE passing", 401),
        (making, 401),
    ):
        guarded.db.execute(change)
        assert api.exchange("GET", "/config")[0] == wanted, change
    for user in ("admin", "passing", "unknown"):
        assert (
            replace(guarded.stranger, user=user, password="wrong").exchange("GET", "/config")[0]
            == 401
        )


@pytest.mark.parametrize("browser", [{"user-agent": "Mozilla/5.0"}, {"accept-language": ""}])
def test_no_web_page_reads_through_a_name_that_it_points_at_loopback(node, browser):
    assert fetch(node, "/v1/audit", host="site.example:8008", **browser)[0] == 403
    assert fetch(node, "/v1/audit", host="localhost:8008", **browser)[0] == 200
    assert fetch(node, "/v1/audit", host="proxy.example:8008")[0] == 200


def test_no_web_page_acts_through_a_trusted_browser(node: NodeProcess) -> None:
    sent = urllib.request.Request(f"http://{node.admin}/sigterm", b"", {"Origin": "null"})
    with pytest.raises(urllib.error.HTTPError, match="403") as refused:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sent)
    refused.value.close()


def test_feeds_and_backups_of_tables_with_row_security_need_bypassrls(guarded: Guarded) -> None:
    def statuses() -> list[int]:
        feeds = [("/v1/changes", {"tables": [name]}) for name in ("plain", "secured")]
        admin = guarded.certified("admin")
        return [admin.exchange("POST", *it)[0] for it in [*feeds, ("/v1/backup/plan", {})]]

    guarded.db.execute("""
        CREATE TABLE plain (k int PRIMARY KEY); CREATE TABLE secured (k int PRIMARY KEY);
        ALTER TABLE secured ENABLE ROW LEVEL SECURITY""")
    assert statuses() == [200, 403, 403]
    guarded.db.execute("ALTER ROLE admin BYPASSRLS")
    assert statuses() == [200, 200, 200]
    guarded.db.execute("ALTER ROLE admin NOBYPASSRLS; DROP TABLE plain, secured")


def test_a_backup_warns_a_role_without_bypassrls(guarded: Guarded, tmp_path: Path) -> None:
    def warnings(role: str) -> str:
        admin = guarded.certified(role)
        done = attempt(
            "backup",
            "create",
            tmp_path,
            "--hold",
            0,
            "--address",
            admin.address,
            "--certs",
            admin.certs,
        )
        assert done.returncode == 0, done.stderr
        return done.stderr

    assert 'ALTER ROLE "admin" BYPASSRLS' in warnings("admin")
    guarded.db.execute("ALTER ROLE admin BYPASSRLS")
    assert "BYPASSRLS" not in warnings("admin") + warnings("postgres")
    guarded.db.execute("ALTER ROLE admin NOBYPASSRLS")
