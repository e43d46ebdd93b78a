"""The options of statements on subscriptions. Pure."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from phantomdb.base.errors import UsageError
from phantomdb.control.catalog.decisions import InvalidSyntax, unsupported
from phantomdb.control.catalog.statements.databases import InvalidName
from phantomdb.control.catalog.statements.syntax import BOOLEANS
from phantomdb.logical.jobs import Subscription

#: The fields of a syntax node, as CBOR has decoded them.
type Fields = Mapping[str, Any]  # type: ignore[explicit-any]

#: The options that have only one supported value.
_FIXED = {
    "binary": False,
    "streaming": False,
    "two_phase": False,
    "failover": False,
    "password_required": False,
    "disable_on_error": True,
    "run_as_owner": True,
}
#: Every commit is durable, so `synchronous_commit` is only stored.
_CHOICES = {
    "origin": ("any", "none"),
    "synchronous_commit": ("off", "local", "remote_write", "on", "remote_apply", "true", "false"),
}
#: The options of ALTER SUBSCRIPTION .. SET, and of CREATE SUBSCRIPTION.
SETTABLE = ("slot_name", *_CHOICES, *_FIXED)
CREATE_OPTIONS = ("connect", "enabled", "create_slot", "copy_data", *SETTABLE)


def word_of(node: Fields) -> str:
    """Return the text of a syntax node that is a name or a constant."""
    [(kind, fields)] = node["node"].items()
    if kind == "TypeName":  # The grammar reads a bare word as a type.
        return ".".join(map(word_of, fields["names"]))
    [value] = fields.values()
    return value if isinstance(value, str) else str(value).lower()


class Options:
    """A statement's options."""

    def __init__(self, nodes: Sequence[Fields], known: Collection[str]) -> None:
        """Raises `InvalidSyntax` for an option that is repeated, or not among `known`."""
        self.words: dict[str, str] = {}
        for option in (node["node"]["DefElem"] for node in nodes):
            name = option["defname"]
            if name not in known:
                raise InvalidSyntax(f'unrecognized subscription parameter: "{name}"')
            if name in self.words:
                raise InvalidSyntax("conflicting or redundant options")
            if not option["arg"] and name in ("slot_name", "lsn", *_CHOICES):
                raise InvalidSyntax(f"{name} requires a parameter")
            self.words[name] = word_of(option["arg"]) if option["arg"] else "true"

    def is_on(self, name: str) -> bool:
        """Return a Boolean option whose default is true."""
        value = BOOLEANS.get(self.words.get(name, "true").lower())
        if value is None:
            raise InvalidSyntax(f"{name} requires a Boolean value")
        return value

    def turn_off(self, names: Sequence[str], cause: str) -> None:
        """Make false the default of some options, and refuse true."""
        for name in names:
            self.words.setdefault(name, "false")
            if self.is_on(name):
                raise InvalidSyntax(f"{cause} and {name} = true are mutually exclusive options")

    def applied_to(self, subscription: Subscription) -> Subscription:
        """Return a definition with the `SETTABLE` options."""
        chosen: dict[str, str] = {}
        for name, word in self.words.items():
            if name in _FIXED and (word == "parallel" or self.is_on(name) != _FIXED[name]):
                hint = f"Its only value is {str(_FIXED[name]).lower()}."
                raise unsupported(f"subscription parameter {name} = {word}", hint=hint)
            if name in _CHOICES:
                if word.lower() not in _CHOICES[name]:
                    raise UsageError(f'invalid value for parameter "{name}": "{word}"')
                chosen[name] = word.lower()

        changed = replace(
            subscription,
            origin=chosen.get("origin", subscription.origin),
            synchronous_commit=chosen.get("synchronous_commit", subscription.synchronous_commit),
        )
        if (slot := self.words.get("slot_name")) is not None:
            changed = replace(changed, slot=None if slot == "none" else slot)
        if changed.slot is not None and not re.fullmatch(r"[a-z0-9_]{1,63}", changed.slot):
            raise InvalidName(
                f'replication slot name "{changed.slot}" is invalid',
                hint="Give a slot_name of up to 63 lower case letters, numbers and underscores.",
            )
        return changed
