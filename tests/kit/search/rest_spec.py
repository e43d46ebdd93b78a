"""Runs the REST tests of Elasticsearch 7.10, the last release under the Apache licence.

Maven's archive `rest-api-spec` describes each API in JSON, and has the tests in YAML. A test is a
list of steps: `do` sends a request, and the others check its reply or save a part of it.

Our API is that of release 8, which has no mapping types. So the files `*_with_types.yml`, which
repeat other files, are left out, as are the checks of `_type` and of warnings about deprecations.
Documents are sent without their types.
A test goes on after a failed check, so that no difference hides another.
"""

import copy
import json
import operator
import re
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from itertools import zip_longest
from typing import Any, NamedTuple, Self
from urllib.parse import quote, urlencode

import yaml
from kit.search.indexes import ok, send
from kit.search.opensearch import download

from phantomdb.tools.processes import NodeProcess

VERSION = "7.10.2"
_STATUSES = {
    "bad_request": 400,
    "unauthorized": 401,
    "forbidden": 403,
    "missing": 404,
    "request_timeout": 408,
    "conflict": 409,
    "unavailable": 503,
}
_ORDERS = {"lt": operator.lt, "lte": operator.le, "gt": operator.gt, "gte": operator.ge}
_OPTIONS = ("catch", "headers", "warnings", "allowed_warnings", "node_selector")
_TYPE = rb'"_type"\s*:\s*"[^"]*"'
Step = dict[str, Any]


class Refusal(Exception):
    """A request has failed, so its test cannot go on."""


class Case(NamedTuple):
    """A test. Those of one file have the same `setup`."""

    name: str
    setup: list[Step]
    steps: list[Step]


class _Loader(yaml.CSafeLoader):
    """Leaves dates as text."""


_Loader.add_constructor("tag:yaml.org,2002:timestamp", _Loader.construct_scalar)


def _version(text: str) -> list[int]:
    return [int(it) for it in re.findall(r"\d+", text)]


def _applies(steps: list[Step]) -> bool:
    """Whether a test is for this version, and for a server rather than a client."""
    for step in steps:
        if step.get("do", {}).get("catch") == "param":
            return False
        for span in filter(None, step.get("skip", {}).get("version", "").split(",")):
            first, _, last = span.partition("-")
            if _version(first) <= _version(VERSION) <= _version(last.strip() or VERSION):
                return False
    return True


class Suite:
    """The APIs and the tests of the archive."""

    def __init__(self) -> None:
        self.apis: dict[str, Any] = {}
        self.cases: list[Case] = []
        with zipfile.ZipFile(download(f"org.elasticsearch:rest-api-spec:{VERSION}")) as archive:
            for path in sorted(archive.namelist()):
                if path.endswith(".json"):
                    self.apis |= json.loads(archive.read(path))
                elif path.endswith(".yml") and not re.search(r"with_types?\.yml", path):
                    file = path.removeprefix("rest-api-spec/test/").removesuffix(".yml")
                    self.cases += _cases(file, archive.read(path))

    def run(self, cases: list[Case], node: NodeProcess) -> Iterator[tuple[str, list[str]]]:
        """Yield the name and the failures of each test. Those that only read share their setup.

        A failure starts with `refused`, `accepted`, `reworded` or `differs`, and an API's name.
        """
        prepared = None
        for case, following in zip_longest(cases, cases[1:]):
            if prepared is None:
                prepared = _Session(self.apis, node)
                prepared.run(case.setup)
            session = prepared.fork()
            session.run(case.steps)
            if session.has_written or following is None or following.setup is not case.setup:
                _wipe(node, has_templates=session.has_templates)
                prepared = None
            yield case.name, session.failures


def _cases(file: str, text: bytes) -> Iterator[Case]:
    documents = filter(None, yaml.load_all(text, _Loader))
    sections = [section for document in documents for section in document.items()]
    setup = dict(sections).get("setup") or []
    for name, steps in sections:
        if name not in ("setup", "teardown") and _applies(setup + steps):
            yield Case(f"{file}: {name}", setup, steps)


def _wipe(node: NodeProcess, *, has_templates: bool) -> None:
    for name in ok(node, "GET", "/_settings?expand_wildcards=all"):
        ok(node, "DELETE", f"/{quote(name)}")
    for kind in ("_template", "_index_template", "_component_template") * has_templates:
        status, reply = send(node.search, "DELETE", f"/{kind}/*")
        assert status in (200, 404), reply


def _text(value: Any) -> str:
    if isinstance(value, list):
        return ",".join(map(_text, value))
    return value if isinstance(value, str) else json.dumps(value)


def _request(api: dict[str, Any], arguments: dict[str, Any]) -> tuple[str, str, bytes | None]:
    """Return the method, target and body of a call. The path with the most arguments is used."""
    body = arguments.pop("body", None)
    given = {name: _text(it) for name, it in arguments.items() if it is not None}
    fitting = [it for it in api["url"]["paths"] if it.get("parts", {}).keys() <= given.keys()]
    route = max(fitting, key=lambda it: len(it.get("parts", {})))
    parts = {name: quote(given.pop(name), safe=",*") for name in route.get("parts", {})}
    target = route["path"].format(**parts) + f"?{urlencode(given)}" * bool(given)
    if isinstance(body, list):
        body = "".join(f"{_text(it).strip()}\n" for it in body)
    return route["methods"][0], target, None if body is None else _text(body).encode()


def _check_parts(api: str, reply: dict[str, Any]) -> None:
    """Raise `Refusal` if an item, a search or a shard of a request needs an absent feature."""
    items = [it for item in reply.get("items", ()) for it in item.values()]
    errors = [it["error"] for it in (*items, *reply.get("responses", ())) if "error" in it]
    errors += [it["reason"] for it in reply.get("_shards", {}).get("failures", ())]
    for error in errors:
        if "supported" in error["reason"]:
            raise Refusal(f"refused {api}: 400 {error['reason']}")


def _matches(found: Any, wanted: Any) -> bool:
    if isinstance(wanted, str) and (pattern := re.fullmatch(r"(?s)/(.+)/", wanted.strip())):
        return isinstance(found, str) and bool(re.search(pattern[1], found, re.VERBOSE))
    if isinstance(wanted, str) and isinstance(found, float):
        with suppress(ValueError):
            return float(wanted) == found  # PyYAML reads 1.0E4 as text.
    return found == wanted


def _holds(check: str, found: Any, wanted: Any) -> bool:
    match check:
        case "match":
            return _matches(found, wanted)
        case "length":
            return isinstance(found, str | list | dict) and len(found) == wanted
        case "contains":
            return any(wanted.items() <= it.items() for it in found or ())
        case "is_true" | "is_false":
            is_false = found is None or str(found).lower() in ("", "false", "0")
            return is_false == (check == "is_false")
        case _:
            return isinstance(found, int | float) and _ORDERS[check](found, wanted)


class _Session:
    """The state of one test: the last reply, and the values that it has saved."""

    def __init__(self, apis: dict[str, Any], node: NodeProcess) -> None:
        self._apis = apis
        self._node = node
        self._saved: dict[str, Any] = {}
        self._last_api = ""
        self._is_refused = False
        self.has_templates = False
        self.has_written = False
        self.failures: list[str] = []

    def fork(self) -> Self:
        """Return a copy that has written nothing yet."""
        other = copy.copy(self)
        other._saved = dict(self._saved)
        other.failures = list(self.failures)
        other.has_written = False
        return other

    def run(self, steps: list[Step]) -> None:
        """Run steps until a request is refused."""
        try:
            for step in () if self._is_refused else steps:
                self._take(step)
        except Refusal as refusal:
            self._is_refused = True
            self.failures.append(str(refusal))

    def _take(self, step: Step) -> None:
        [(kind, given)] = step.items()
        if kind == "do":
            self._call(self._filled(given))
        elif kind == "set":
            self._saved |= {name: self._at(path) for path, name in given.items()}
        elif kind != "skip":
            [(path, wanted)] = given.items() if isinstance(given, dict) else [(given, None)]
            found, wanted = self._at(str(path)), self._filled(wanted)
            if not _holds(kind, found, wanted) and str(path).split(".")[-1] != "_type":
                verb = "reworded" if re.search(r"\berror\.", str(path)) and found else "differs"
                difference = f"{path} is {found!r}; {kind} {wanted!r}"
                self.failures.append(f"{verb} {self._last_api}: {difference}")

    def _call(self, step: Step) -> None:
        [name] = step.keys() - _OPTIONS
        arguments, catch = step[name] or {}, step.get("catch")
        self._last_api = name
        if "." not in name:
            arguments.pop("type", None)
        self.has_templates |= "template" in name
        ignored = _text(arguments.pop("ignore", [])).split(",")
        method, target, body = _request(self._apis[name], arguments)
        self.has_written |= method not in ("GET", "HEAD") and name != "count"
        if name == "bulk":
            body = re.sub(rb",\s*%b|%b\s*,?" % (_TYPE, _TYPE), b"", body)
        headers = {key.lower(): it for key, it in step.get("headers", {}).items()}
        status, reply = send(self._node.search, method, target, body, headers)
        self._saved["body"] = status == 200 if method == "HEAD" else reply

        if status < 400 or str(status) in ignored or (method, status) == ("HEAD", 404):
            if catch:
                self.failures.append(f"accepted {name}: expected {catch}")
            if name in ("bulk", "search", "msearch"):
                _check_parts(name, reply)
            return
        error = reply.get("error", reply) if isinstance(reply, dict) else reply
        if catch == "request":
            is_expected = status not in _STATUSES.values()
        elif catch and catch.startswith("/"):
            is_expected = bool(re.search(catch[1:-1], str(error)))
        else:
            is_expected = status == _STATUSES.get(catch)
        reason = error.get("reason") if isinstance(error, dict) else error
        if not catch:
            raise Refusal(f"refused {name}: {status} {reason}")
        if not is_expected:
            self.failures.append(f"reworded {name}: {status} {reason}; expected {catch}")

    def _filled(self, value: Any) -> Any:
        """Replace `$name` and `${name}` with the saved values."""
        if isinstance(value, dict):
            return {self._filled(_text(key)): self._filled(it) for key, it in value.items()}
        if isinstance(value, list):
            return [self._filled(it) for it in value]
        if not isinstance(value, str):
            return value
        if value.startswith("$") and value[1:] in self._saved:
            return self._saved[value[1:]]
        return re.sub(r"\$\{(\w+)\}", lambda it: _text(self._saved[it[1]]), value)

    def _at(self, path: str) -> Any:
        """Return a part of the last reply, or `None` if it is missing."""
        found = self._saved["body"]
        for part in filter(None, re.split(r"(?<!\\)\.", path.removeprefix("$body"))):
            key = _text(self._filled(part.replace("\\.", ".")))
            if isinstance(found, dict):
                found = next(iter(found), None) if key == "_arbitrary_key_" else found.get(key)
            elif isinstance(found, list) and key.isdecimal() and int(key) < len(found):
                found = found[int(key)]
            else:
                return None
        return found
