"""Collects the files of a bug report from the admin API.

Free text can quote a row, a statement or a secret. So a route that has any is reduced to a list of
fields, and a field that is added to it later stays out. `/cluster` and `/metrics` keep all their
numbers, but only the texts under listed names.
"""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from importlib.metadata import version
from typing import Any
from urllib.parse import quote

from phantomdb.base.conditions import CONDITIONS
from phantomdb.base.errors import PhantomError
from phantomdb.base.metric_labels import PUBLIC_LABELS
from phantomdb.client import view
from phantomdb.client.admin import Admin

type Json = Mapping[str, Any]
#: The errors of a login, which no other route would be spared.
_REFUSED_LOGIN = ("28P01", "42501")
#: The fields of `/cluster` that have fixed words, or describe nodes.
_CLUSTER_TEXTS = frozenset(
    {"name", "role", "state", "host", "api_url", "version", "tags", "labels", "membership", "lag"}
    | {"leader", "node", "via", "nodes", "scope", "answered_by", "network", "cluster"}
    | {"at", "from", "to", "planned_leader", "decoder_problem"}
)
#: The same for the labels of metrics.
_PLAIN_LABELS = PUBLIC_LABELS - {"sqlstate"}
#: RAISE can put any five characters into a SQLSTATE.
_PLAIN_SQLSTATES = frozenset(
    f'sqlstate="{code}"' for codes in CONDITIONS.values() for code in codes
)
_LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')


def _only(fields: Json, *names: str) -> dict[str, Any]:
    return {name: fields.get(name) for name in names}


def _cluster(value: object) -> object:
    if isinstance(value, dict):
        return {
            name: member if name in _CLUSTER_TEXTS else _cluster(member)
            for name, member in value.items()
        }
    if isinstance(value, list):
        return [_cluster(element) for element in value]
    return "?" if isinstance(value, str) else value


def _metrics(text: str) -> str:
    """Number the values of the other labels, so that their series stay distinct."""
    numbers: dict[str, int] = {}

    def hide(label: re.Match[str]) -> str:
        if label[1] in _PLAIN_LABELS or label[0] in _PLAIN_SQLSTATES:
            return label[0]
        return f'{label[1]}="?{numbers.setdefault(label[2], len(numbers) + 1)}"'

    return _LABEL.sub(hide, text)


def _json(reduce: Callable[[Any], object]) -> Callable[[str], str]:
    return lambda text: json.dumps(reduce(json.loads(text)), indent=1)


def _events(entries: list[Json]) -> object:
    # A scaling decision can quote the output of the user's own command.
    return [
        _only(entry, "id", "time", "kind", *(() if entry["kind"] == "scale" else ("what",)))
        for entry in entries
    ]


def _moves(status: Json) -> object:
    job = status["job"] and _only(status["job"], "id", "kind", "state", "error", "moves")
    return _only(status, "state", "paused", "draining", "waiting", "nodes") | {"job": job}


def _regions(status: Json) -> object:
    links = [_only(link, "state", "lag_s", "rows", "conflicts") for link in status["links"]]
    return _only(status, "survive", "prefer", "unmet", "misplaced", "regions") | {"links": links}


def _settings(config: Json) -> object:
    return sorted(config.get("postgresql", {}).get("parameters", {}))


#: Each file's route, and the function that reduces its text, if it needs one.
type _Routes = Mapping[str, tuple[str, Callable[[str], str] | None]]
_OF_NODE: _Routes = {
    "cluster.json": ("/cluster", _json(_cluster)),
    "metrics.txt": ("/metrics", _metrics),
    "diagnostics.json": ("/v1/diagnostics", None),
}
_OF_CLUSTER: _Routes = {
    "events.json": ("/v1/decisions?limit=1000", _json(_events)),
    "moves.json": ("/v1/rebalance", _json(_moves)),
    "regions.json": ("/v1/regions", _json(_regions)),
    "settings.json": ("/config", _json(_settings)),
    "day.json": ("/v1/trends?span=day", None),
    "week.json": ("/v1/trends?span=week", None),
}


@dataclass(slots=True)
class Report:
    """The texts of the files by name, and for each missing file the reason."""

    files: dict[str, str] = field(default_factory=dict)
    missing: dict[str, str] = field(default_factory=dict)

    def fetch(self, admin: Admin, folder: str, routes: _Routes) -> None:
        """Add a folder. After one failure the rest is skipped, since each could take a timeout."""
        failure = ""
        for name, (path, reduce) in routes.items():
            if not failure:
                try:
                    text = admin.ask("GET", path)
                except PhantomError as error:
                    if error.sqlstate in _REFUSED_LOGIN and not self.files:
                        raise
                    failure = error.message
                else:
                    self.files[f"{folder}/{name}"] = reduce(text) if reduce else text
                    continue
            self.missing[f"{folder}/{name}"] = failure


def collect(admin: Admin) -> Report:
    """Ask all members. Raises `PhantomError` if the first is unreachable or refuses the login."""
    cluster = view.read(admin.ask("GET", "/cluster").encode(), admin.address)
    report = Report()
    report.fetch(admin, "cluster", _OF_CLUSTER)
    for member in cluster.members:
        folder = f"node-{quote(member.name, safe='')}"
        if member.name == cluster.answered_by:
            report.fetch(admin, folder, _OF_NODE)
        elif member.api_url:
            report.fetch(replace(admin, address=member.admin), folder, _OF_NODE)
        else:
            report.missing[folder] = "its admin address is unknown"
    summary = {"version": version("phantomdb"), "problems": cluster.problems()}
    report.files["report.json"] = json.dumps(summary | {"missing": report.missing}, indent=1)
    return report
