"""The grammar of replication commands, and the options of `pgoutput`. Pure."""

import re
from dataclasses import dataclass

from phantomdb.base.errors import UsageError
from phantomdb.control.catalog.decisions import InvalidSyntax, unsupported
from phantomdb.control.catalog.statements.databases import InvalidName
from phantomdb.control.catalog.statements.syntax import BOOLEANS
from phantomdb.logical.pgoutput import parse_lsn

_TOKEN = re.compile(r""""(?:[^"]|"")*+"|'(?:[^']|'')*+'|[^\s"'(),;]+|\S""")
#: The options of CREATE_REPLICATION_SLOT in the syntax before PostgreSQL 15.
_KEYWORD_OPTIONS = {
    "export_snapshot": ("snapshot", "export"),
    "noexport_snapshot": ("snapshot", "nothing"),
    "use_snapshot": ("snapshot", "use"),
    "two_phase": ("two_phase", "on"),
}


@dataclass(frozen=True, slots=True)
class Identify:
    """IDENTIFY_SYSTEM."""


@dataclass(frozen=True, slots=True)
class Create:
    """CREATE_REPLICATION_SLOT. `snapshot` is `export`, `use` or `nothing`."""

    slot: str
    is_temporary: bool
    snapshot: str


@dataclass(frozen=True, slots=True)
class Drop:
    """DROP_REPLICATION_SLOT."""

    slot: str
    waits: bool


@dataclass(frozen=True, slots=True)
class Start:
    """START_REPLICATION."""

    slot: str
    lsn: int
    publications: frozenset[str]
    has_messages: bool


type Command = Identify | Create | Drop | Start


class _Tokens:
    def __init__(self, text: str) -> None:
        self.rest: list[str] = _TOKEN.findall(text)[::-1]

    def is_at(self, *tokens: str) -> bool:
        return (self.rest[-1] if self.rest else ";") in tokens

    def take(self, token: str) -> bool:
        return bool(self.rest and self.is_at(token) and self.rest.pop())

    def error(self) -> InvalidSyntax:
        place = f'or near "{self.rest[-1]}"' if self.rest else "end of input"
        return InvalidSyntax(f"syntax error at {place}")

    def word(self) -> str:
        """Take a name or a constant."""
        if self.is_at(*"(),;'\""):
            raise self.error()
        token = self.rest.pop()
        if (quote := token[0]) in "'\"":
            return token[1:-1].replace(2 * quote, quote)
        return token.encode().lower().decode()

    def options(self) -> dict[str, str]:
        """Take a list in brackets, if there is one."""
        options: dict[str, str] = {}
        while self.take("," if options else "("):
            if (name := self.word()) in options:
                raise InvalidSyntax("conflicting or redundant options")
            options[name] = "on" if self.is_at(",", ")") else self.word()
        if options and not self.take(")"):
            raise self.error()
        return options


def parse(text: str) -> Command:
    """Read a command. Raises `PhantomError`."""
    tokens = _Tokens(text)
    command: Command
    match verb := tokens.word().upper():
        case "IDENTIFY_SYSTEM":
            command = Identify()
        case "CREATE_REPLICATION_SLOT":
            command = _create(tokens)
        case "DROP_REPLICATION_SLOT":
            command = Drop(tokens.word(), tokens.take("WAIT"))
        case "START_REPLICATION":
            command = _start(tokens)
        case _:
            raise unsupported(verb)
    tokens.take(";")
    if tokens.rest:
        raise tokens.error()
    return command


def check_plugin(name: str) -> None:
    """Refuse another plugin than `pgoutput`."""
    if name != "pgoutput":
        raise unsupported(f'output plugin "{name}"', hint="Use pgoutput.")


def _take_switch(options: dict[str, str], name: str) -> bool:
    if (value := BOOLEANS.get(options.pop(name, "off").lower())) is None:
        raise InvalidSyntax(f"{name} requires a Boolean value")
    return value


def _create(tokens: _Tokens) -> Create:
    name = tokens.word()
    is_temporary = tokens.take("TEMPORARY")
    if not tokens.take("LOGICAL"):
        raise unsupported("physical replication") if tokens.take("PHYSICAL") else tokens.error()
    check_plugin(tokens.word())
    options = tokens.options()
    while not tokens.is_at(";"):
        word = tokens.word()
        options.update([_KEYWORD_OPTIONS.get(word, (word, ""))])

    if _take_switch(options, "two_phase"):
        raise unsupported("two-phase decoding")
    _take_switch(options, "failover")  # Every slot survives a failover.
    if (snapshot := options.pop("snapshot", "export")) not in ("export", "use", "nothing"):
        raise UsageError(
            f'unrecognized value for CREATE_REPLICATION_SLOT option "snapshot": "{snapshot}"'
        )
    if options:
        raise InvalidSyntax(f"unrecognized option: {min(options)}")
    return Create(name, is_temporary, snapshot)


def _start(tokens: _Tokens) -> Start:
    name = tokens.word() if tokens.take("SLOT") else None
    if name is None or not tokens.take("LOGICAL"):
        raise unsupported("physical replication")
    return start_with(name, parse_lsn(tokens.word()), tokens.options())


def start_with(name: str, lsn: int, options: dict[str, str]) -> Start:
    """Check the options of `pgoutput`, which it removes from `options`."""
    if (version := options.pop("proto_version", "0")) not in ("1", "2", "3"):
        raise unsupported(f"proto_version={version}", hint="Use 1, 2 or 3.")
    for refused in ("binary", "two_phase"):
        if _take_switch(options, refused):
            raise unsupported(f'pgoutput option "{refused}"')
    if options.pop("origin", "any") != "any":
        raise unsupported('pgoutput option "origin"')
    _take_switch(
        options, "streaming"
    )  # This option only permits sending open transactions, so it can be ignored.
    publications = _names(options.pop("publication_names", ""))
    has_messages = _take_switch(options, "messages")
    if options:
        raise UsageError(f"unrecognized pgoutput option: {min(options)}")
    return Start(name, lsn, publications, has_messages)


def _names(text: str) -> frozenset[str]:
    tokens = _Tokens(text)
    if not tokens.rest:
        raise UsageError("publication_names parameter missing")
    names = [tokens.word()]
    while tokens.take(","):
        names.append(tokens.word())
    if tokens.rest:
        raise InvalidName("invalid publication_names syntax")
    return frozenset(names)
