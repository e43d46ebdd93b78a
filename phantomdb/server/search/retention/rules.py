"""The conditions of a rollover, and lifecycle policies. Pure."""

import re
from dataclasses import dataclass
from typing import NamedTuple, Self

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.settings import CREATED, ORIGINATED, ROLLED_OVER
from phantomdb.server.search.values import LONG_MAX, Json

_SIZE = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,9})?) ?(?:([kmgtp])b?|b)").fullmatch
_ACTIONS = {"hot": ("rollover", "set_priority"), "delete": ("delete",)}


class IndexMeasures(NamedTuple):
    """The state of an index, by the names of conditions. Units are milliseconds and bytes."""

    age: float
    docs: int
    size: int
    primary_shard_docs: int
    primary_shard_size: int


@dataclass(frozen=True, slots=True)
class Condition:
    """A threshold, such as `max_docs` or `min_age`."""

    name: str
    text: str
    threshold: float

    @classmethod
    def read(cls, name: str, given: object) -> Self:
        """Read one member of `conditions`."""
        text = values.text(given, name)
        if name.endswith("age"):
            return cls(name, text, values.duration_ms(text, name))
        if name.endswith("docs"):
            return cls(name, text, values.integer(given, name, 0, LONG_MAX))
        if not (found := _SIZE(text.lower())):
            raise illegal(f"[{name}] must be a size such as 50gb, not [{values.shown(text)}]")
        return cls(name, text, float(found[1]) * 1_024 ** "bkmgtp".index(found[2] or "b"))

    @property
    def is_trigger(self) -> bool:
        """Whether it causes a rollover. The others only permit one."""
        return self.name.startswith("max_")

    def is_met(self, measures: IndexMeasures) -> bool:
        """Whether an index has reached the threshold."""
        return bool(getattr(measures, self.name.partition("_")[2]) >= self.threshold)


def read_conditions(given: object) -> list[Condition]:
    """Read the conditions of a rollover."""
    names = [f"{end}_{name}" for end in ("max", "min") for name in IndexMeasures._fields]
    conditions = [
        Condition.read(*member) for member in values.members(given, "conditions", names).items()
    ]
    if conditions and not any(condition.is_trigger for condition in conditions):
        raise illegal("a rollover with conditions needs one that begins with [max_]")
    return conditions


def is_due(conditions: list[Condition], measures: IndexMeasures) -> bool:
    """Whether an index should roll over. Without conditions, it always should."""
    is_triggered = not conditions or any(
        condition.is_met(measures) for condition in conditions if condition.is_trigger
    )
    return is_triggered and all(
        condition.is_met(measures) for condition in conditions if not condition.is_trigger
    )


def age_ms(definition: Definition, now_ms: int, *dates: str) -> int:
    """Return the time since the first of some settings that an index has. Raises a 400."""
    for name in dates:
        if name in definition.settings:
            return max(0, now_ms - int(definition.settings[name]))
    raise illegal(f"an earlier release created the index, so its age needs [index.{ORIGINATED}]")


@dataclass(frozen=True, slots=True)
class Policy:
    """When an index rolls over, and at which age it is deleted. Either may be never."""

    rollover: list[Condition]
    deletion_age_ms: float | None

    @classmethod
    def read(cls, given: object) -> Self:
        """Read a `policy`. Raises a 400."""
        body = values.members(given, "policy", ("phases", "_meta"))
        actions: Json = {}
        ages_ms = {}
        for name, definition in values.members(
            values.required(body, "phases", "policy"), "phases"
        ).items():
            if name not in _ACTIONS:
                raise unsupported(f"the phase [{values.shown(name)}]")
            phase = values.members(definition, name, ("min_age", "actions"))
            actions |= values.members(phase.get("actions", {}), "actions", _ACTIONS[name])
            ages_ms[name] = values.duration_ms(phase.get("min_age", "0ms"), "min_age")
        if ages_ms.get("hot"):
            raise unsupported("[min_age] in the phase [hot]")
        values.members(actions.get("delete", {}), "delete", ("delete_searchable_snapshot",))

        rollover = read_conditions(actions.get("rollover", {}))
        if "rollover" in actions and not rollover:
            raise illegal("the action [rollover] needs a condition")
        if rollover and not any(
            condition.name.endswith("docs") and not condition.is_trigger for condition in rollover
        ):
            rollover.append(Condition.read("min_docs", 1))  # Empty indexes would pile up.
        return cls(rollover, ages_ms["delete"] if "delete" in actions else None)

    def awaits_rollover(self, definition: Definition) -> bool:
        """Whether an index must still roll over."""
        return bool(self.rollover) and ROLLED_OVER not in definition.settings

    def is_expired(self, definition: Definition, now_ms: int) -> bool:
        """Whether an index should be deleted. Raises a 400 if its age is unknown."""
        if self.deletion_age_ms is None or self.awaits_rollover(definition):
            return False
        return age_ms(definition, now_ms, ORIGINATED, ROLLED_OVER, CREATED) >= self.deletion_age_ms
