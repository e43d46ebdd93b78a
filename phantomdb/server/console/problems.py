"""Finds the problems in facts, and says how to mend each. Pure.

Names come from users, so commands quote them for the shell. Words in capitals are placeholders.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.world import Address
from phantomdb.control.cluster.availability.roster import AWAY
from phantomdb.server.console.formats import counted, duration, size

type Json = Mapping[str, Any]

#: From the worst to the mildest. A notice is something that an operator has asked for.
SEVERITIES = ("critical", "warning", "notice")
#: The time from which a wait for a lock, an idle transaction, or a lag is a problem.
BLOCKED_S, IDLE_S, LAG_S = 5.0, 60.0, 5.0
#: A backup, feed or link whose hold has not advanced for this long has probably stopped.
HOLD_S = 900.0
#: The age from which the newest backup is a problem. It suits a nightly one, as the alert does.
BACKUP_S = 26 * 3_600.0
#: The most problems of one kind that are listed one by one.
LISTED_MAX = 5
_RECOVER = "phantomdb recover DIR --data NEW"


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that needs an operator. Each step is a purpose and a command."""

    severity: str
    title: str
    detail: str
    steps: Sequence[tuple[str, str]]


def worst_first(problems: Iterable[Problem]) -> list[Problem]:
    """Sort problems by severity."""
    return sorted(problems, key=lambda problem: SEVERITIES.index(problem.severity))


class Advisor:
    """Finds problems. Its commands name the node that answered `cluster`."""

    def __init__(self, cluster: Json) -> None:
        self._cluster = cluster
        own = next(
            member for member in cluster["members"] if member["name"] == cluster["answered_by"]
        )
        self._admin = own["api_url"].removeprefix("http://").rstrip("/") or "HOST:PORT"
        self._sql = Address(own["host"] or "HOST", own["port"])

    def _command(self, *words: str) -> str:
        return shlex.join(["phantomdb", *words, "--address", self._admin])

    def _dsn(self, database: str) -> str:
        quoted = database.replace("\\", "\\\\").replace("'", "\\'")
        name = database if database.isalnum() else f"'{quoted}'"
        return f"host={self._sql.host} port={self._sql.port} dbname={name}"

    def psql(self, statement: str, database: str = "postgres") -> str:
        """Return the command that runs a statement as the superuser."""
        return shlex.join(["psql", self._dsn(database), "-U", "postgres", "-c", statement])

    def of_cluster(self) -> Iterator[Problem]:
        """Yield the problems of groups and members."""
        members = self._cluster["members"]
        unled = [group["id"] for group in self._cluster["groups"] if group["leader"] is None]
        if unled:
            yield self._of_unled(unled, [member for member in members if member["state"] in AWAY])
        for member in members:
            yield from self._of_member(member, has_quorum=not unled or unled[0] > ROWS_GROUP)
        yield from (self._of_damage(member) for member in members if member.get("damage"))
        yield from map(self._of_link, self._cluster.get("impaired_links", ()))
        if groups := self._cluster.get("groups_with_removed_voters"):
            title = f"A removed node is still a voter of {counted(len(groups), 'group', 'groups')}"
            detail = "Stop no node until its votes have moved, or they may lose their majority."
            steps = [("Watch the moves", self._command("rebalance", "status"))]
            yield Problem("warning", title, detail, steps)
        if len(versions := sorted({member["version"] for member in members} - {""})) > 1:
            detail = "New features stay off until all nodes have been upgraded."
            steps = [("See which node runs which", self._command("node", "list"))]
            yield Problem("notice", f"The nodes run {' and '.join(versions)}", detail, steps)
        if self._cluster.get("pause"):
            detail = "Repairs, rebalancing and scheduled actions do not start."
            steps = [("When you are done", self._command("ha", "resume"))]
            yield Problem("notice", "Maintenance mode is on", detail, steps)

    def _of_damage(self, member: Json) -> Problem:
        detail = ". ".join([*member["damage"], 'See "Data is corrupt" in the runbooks.'])
        steps = [
            ("Watch the repair", self._command("status", "--watch")),
            (f"Check the device on {member['host']}", "dmesg --level err"),
            ("Then check all data", self._command("verify")),
        ]
        return Problem("critical", f"{member['name']} has corrupt data", detail, steps)

    def _of_link(self, link: Json) -> Problem:
        title = f"The link between {' and '.join(link['nodes'])} is {link['state']}"
        steps = [
            ("From each of them, test the other's peer address", "nc -vz HOST PORT"),
            ("Watch the link", self._command("status", "--watch")),
        ]
        if link["via"] is None:
            detail = "No member can relay it, so neither can use the groups that the other leads."
            return Problem("critical", title, detail, steps)
        detail = "Clients are served. Check the firewall and the network between the two."
        return Problem("warning", f"{title} through {link['via']}", detail, steps)

    def _of_unled(self, groups: Sequence[int], away: Sequence[Json]) -> Problem:
        steps = [_start(member) for member in away[:LISTED_MAX]]
        steps = steps or [("Watch the election", self._command("status"))]
        if groups[0] > ROWS_GROUP:
            title = f"{counted(len(groups), 'shard group has', 'shard groups have')} no leader"
            detail = "Statements that need their rows wait, and then fail."
            abandon = self._command("shard", "abandon", *map(str, groups))
            steps += [("Or, if all their copies are lost for good", abandon)] * bool(away)
            return Problem("critical", title, detail, steps)
        detail = (
            "It cannot reach a majority, so its reads and writes fail, and these pages show only "
            "what it last knew. Start the missing nodes, or repair the network."
        )
        steps.append(("If they are lost for good, stop this one, then", _RECOVER))
        return Problem("critical", f"{self._cluster['answered_by']} has no quorum", detail, steps)

    def _of_member(self, member: Json, *, has_quorum: bool) -> Iterator[Problem]:
        name, state, disk = member["name"], member["state"], member["disk"]
        drain = ("Or move its shards away", self._command("node", "drain", name))
        if state in AWAY and has_quorum:
            detail = {
                "stopped": "It was asked to stop.",
                "silent": "It is connected but sends nothing: it is paused, or cut off.",
            }.get(state, "It has crashed, or is cut off.")
            detail += " The other nodes lead its shards, with one copy fewer until the repair."
            remove = ("Or, if it is lost for good", self._command("node", "remove", name))
            wake = (f"Resume it on {member['host']}", "kill -CONT PID")
            steps = [wake if state == "silent" else _start(member), remove]
            yield Problem("critical", f"{name} is {state}", detail, steps)
        elif state == "stalled":
            steps = [(f"Check the device on {member['host']}", "iostat -x 1"), drain]
            yield Problem("critical", f"The disk of {name} does not respond", "", steps)
        elif state not in AWAY and disk and disk["free"] < 2 * disk["reserve"]:
            is_full = state == "degraded"
            title = f"The disk of {name} is {'full' if is_full else 'nearly full'}"
            detail = f"{size(disk['free'])} are free. Below {size(disk['reserve'])}, a node takes "
            detail += "no new rows. Remove nothing from its data directory."
            steps = [(f"Free or add space on {member['host']}", "df -h DATA_DIRECTORY"), drain]
            yield Problem("critical" if is_full else "warning", title, detail, steps)
        elif has_quorum and state == "running" and (member["lag_ms"] or 0) > 1_000 * LAG_S:
            title = f"{name} lags by {duration(member['lag_ms'] / 1_000)}"
            detail = "Load balancers send it no readers. Its disk or its network may be slow."
            yield Problem("warning", title, detail, [("Watch it", self._command("ha", "list"))])

    def of_rebalancing(self, status: Json) -> Iterator[Problem]:
        """Yield the problems in `/v1/rebalance`."""
        start = self._command("rebalance", "start")
        # A running job waits for its copies all the time.
        is_moving = status["job"] and status["job"]["state"] == "running"
        if status["waiting"] and not is_moving:
            undo = [self._command("node", "drain", name, "--cancel") for name in status["draining"]]
            steps = [("Resolve that, or cancel the drain", command) for command in undo]
            yield Problem("warning", "A drain cannot go on", status["waiting"], steps)
        if status["job"] and status["job"]["state"] == "failed":
            job = status["job"]
            yield Problem("warning", f"Job {job['id']} failed", job["error"], [("Retry", start)])
        if status["paused"]:
            detail = "Lost copies are not repaired, and new nodes get no shards."
            yield Problem("notice", "Rebalancing is paused", detail, [("Resume it", start)])

    def of_policies(self, policies: Sequence[Json]) -> Iterator[Problem]:
        """Yield the problems in `/v1/scale/policies`."""
        for policy in (policy for policy in policies if policy["paused"]):
            title = f"The scaling policy {policy['name']} is paused"
            resume = self._command("scale", "policy", "resume", policy["name"])
            yield Problem("warning", title, policy["paused"], [("Fix the cause, then", resume)])

    def of_holds(self, holds: Sequence[Json]) -> Iterator[Problem]:
        """Yield the problems in `/v1/holds`. A link reports its own."""
        late = [hold for hold in holds if hold["kind"] != "region" and hold["updated_s"] > HOLD_S]
        for hold in late[:LISTED_MAX]:
            title = f"{hold['name']} has not advanced for {duration(hold['updated_s'])}"
            if hold["expires_in_s"] > 0:
                detail = "Nodes keep old row versions for it. It can continue for another "
                detail += f"{duration(hold['expires_in_s'])}."
            else:
                detail = "Its hold has expired, so it must start again from a full copy."
            is_backup = hold["kind"] == "backup"
            words = ("backup", "follow", "DIR") if is_backup else ("feed", "TABLE", "--from", "T")
            steps = [
                ("Run it again", self._command(*words)),
                ("Or, if it is not wanted", self._command("hold", "release", hold["name"])),
            ]
            # A backup that runs on a schedule is late in between, and that is no fault.
            severity = "warning" if is_backup and hold["expires_in_s"] <= 0 else "notice"
            yield Problem(severity, title, detail, steps)

    def of_backups(self, ages_s: Mapping[str, float] | None) -> Iterator[Problem]:
        """Yield the problem of a cluster without a recent backup, unless the ages are unknown."""
        steps = [("Take one each night", self._command("backup", "create", "DIR"))]
        if ages_s == {}:
            detail = "Copies on other nodes do not undo a mistaken DELETE or DROP."
            yield Problem("warning", "The cluster has no backup", detail, steps)
        elif ages_s and (age_s := min(ages_s.values())) > BACKUP_S:
            yield Problem("warning", f"The newest backup is {duration(age_s)} old", "", steps)

    def of_regions(self, regions: Json) -> Iterator[Problem]:
        """Yield the problems in `/v1/regions`."""
        status = self._command("region", "status")
        for why in regions["unmet"]:
            steps = [("Add or start nodes, then check", status)]
            yield Problem("warning", "The placement rules cannot be met", why, steps)
        for link in regions["links"]:
            name, state = link["name"], link["state"]
            words = ("--other", link["other"], "--tables", ",".join(link["tables"]))
            again = self._command("region", "link", name, *words, "--database", link["database"])
            if state in ("stopped", "paused"):
                detail = link["reason"].rstrip(".") or "No write reaches the other cluster"
                detail += ". If it had --repair or a --resolver, give that again."
                purpose = "Run it again" if state == "stopped" else "Fix the cause, then"
                yield Problem("critical", f"The link {name} is {state}", detail, [(purpose, again)])
            elif state == "waiting" or (state == "running" and (link["lag_s"] or 0) > LAG_S):
                how = "is waiting" if state == "waiting" else f"lags by {duration(link['lag_s'])}"
                other = shlex.join(["phantomdb", "status", "--address", link["other"]])
                steps = [("Check the other cluster", other)]
                yield Problem("warning", f"The link {name} {how}", link["reason"], steps)

    def of_subscriptions(self, subscriptions: Sequence[Mapping[str, Any]]) -> Iterator[Problem]:
        """Yield the subscriptions that have stopped by themselves."""
        detail = "Its source keeps all changes meanwhile, which fills the disk there."
        query = "SELECT subname, error FROM phantom_subscription_status"
        for subscription in subscriptions:
            title = f"The subscription {subscription['name']} is {subscription['state']}"
            steps = [(f"Read the reason in the database {subscription['database']}", query)]
            if subscription["state"] == "paused":
                yield Problem("critical", title, detail, steps)
            elif subscription["state"] == "retrying":
                yield Problem("warning", title, detail, steps)

    def of_slots(self, slots: Sequence[Mapping[str, Any]]) -> Iterator[Problem]:
        """Yield a stopped decoder, and the slots that are lost or have used half of their room."""
        if problem := self._cluster.get("decoder_problem"):
            detail = f"No slot gets new changes: {problem}. The primary's log has the cause."
            yield Problem("critical", "Logical decoding has stopped", detail, [])
        for slot in slots:
            title = f"The replication slot {slot['name']} is"
            drop = f"SELECT pg_drop_replication_slot('{slot['name']}')"
            if slot["loss"]:
                detail = f"Its consumer must copy the tables again, because {slot['loss']}."
                yield Problem("critical", f"{title} lost", detail, [("Drop it", drop)])
            elif slot["room_bytes"] is not None and slot["room_bytes"] < slot["lag_bytes"]:
                detail = "It is lost once its lag exceeds max_slot_wal_keep_size."
                steps = [("Start its consumer, or drop it", drop)]
                yield Problem("warning", f"{title} far behind", detail, steps)

    def of_activity(self, sessions: Sequence[Json]) -> Iterator[Problem]:
        """Yield the sessions that block others, or that sit in an open transaction."""
        waits: dict[int, list[float]] = {}
        for session in (
            session for session in sessions if (session["statement_s"] or 0) > BLOCKED_S
        ):
            for pid in session["blockers"]:
                waits.setdefault(pid, []).append(session["statement_s"])
        # Ending a session that itself waits would not free the queue.
        waiting = {session["pid"] for session in sessions if session["blockers"]}
        found = {
            pid: f"has blocked {counted(len(times), 'statement')} for {duration(max(times))}"
            for pid, times in waits.items()
            if pid not in waiting
        }
        for activity in sessions:
            if activity["state"].startswith("idle in") and (activity["statement_s"] or 0) > IDLE_S:
                found.setdefault(
                    activity["pid"], f"has idled {duration(activity['statement_s'])} after BEGIN"
                )
        for pid, what in list(found.items())[:LISTED_MAX]:
            steps = [
                ("Roll it back and close it", self.psql(f"SELECT pg_terminate_backend({pid})"))
            ]
            detail = "It keeps its locks until its transaction ends."
            yield Problem("warning", f"Session {pid} {what}", detail, steps)

    def of_sagas(self, sagas: Sequence[Json], database: str) -> Iterator[Problem]:
        """Yield the sagas that are stuck, and those that no worker takes."""

        def command(*words: str) -> str:
            return shlex.join(["phantomdb", "saga", *words, "--dsn", self._dsn(database)])

        for saga in [saga for saga in sagas if saga["state"] == "stuck"][:LISTED_MAX]:
            steps = [
                ("See its attempts", command("show", saga["id"])),
                ("Fix the cause, then", command("retry", saga["id"])),
            ]
            title = f"The saga {saga['name']} {saga['key'] or saga['id']} is stuck"
            yield Problem("critical", title, saga["error"] or "", steps)
        due = {
            (saga["name"], saga["version"]) for saga in sagas if (saga["overdue_s"] or 0) > LAG_S
        }
        for name, version in sorted(due)[:LISTED_MAX]:
            title = f"Sagas of {name}, version {version}, wait for a worker"
            steps = [("Start one that defines them", command("work", "MODULE"))]
            yield Problem("warning", title, "", steps)

    def of_indexes(self, indexes: Sequence[Json]) -> Iterator[Problem]:
        """Yield one problem for all indexes that have shards which cannot be searched."""
        if red := [index["name"] for index in indexes if index["colour"] == "red"]:
            title = f"{counted(len(red), 'index gives', 'indexes give')} partial results"
            detail = f"A shard has no leader or no searchable copy: {', '.join(red[:LISTED_MAX])}."
            steps = [("Find the nodes to start", self._command("shard", "list"))]
            yield Problem("critical", title, detail, steps)

    def of_cache(self, counts: Mapping[str, int]) -> Iterator[Problem]:
        """Yield the problem of a cache that refuses writes."""
        if counts.get("resp_full"):
            redis = f"redis-cli -h {shlex.quote(self._sql.host)} -p PORT CONFIG SET"
            steps = [
                ("Raise the limit", f"{redis} maxmemory SIZE"),
                ("Or let keys be evicted", f"{redis} maxmemory-policy allkeys-lru"),
            ]
            yield Problem("critical", "The cache is full", "Writes of keys get OOM.", steps)


def _start(member: Json) -> tuple[str, str]:
    command = f"phantomdb start --name {shlex.quote(member['name'])} --data DIR OPTIONS"
    return f"Start {member['name']} on {member['host'] or 'its machine'} as before", command
