"""Copies descriptors under new OIDs, which keep the order of the old ones.

Every field and stored text that can hold an OID must be handled here, or refused in `refusals`.
Collations, publications and default privileges keep their OIDs, since only their database's
descriptor lists them.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import astuple, replace
from typing import Any

from phantomdb.control.catalog.alter.truncation import TRUNCATED
from phantomdb.control.catalog.descriptors import (
    COMPOSITE_BITS,
    CONSTRAINT_BIT,
    INDEX_BIT,
    Check,
    Column,
    ForeignKey,
    Hint,
    Index,
    Namespace,
    Table,
    UserType,
)
from phantomdb.control.catalog.formulas import Formula, KeyExpression
from phantomdb.control.catalog.publishing import CONVERTED, DETACHED
from phantomdb.control.catalog.routines.descriptor import Routine, Trigger
from phantomdb.control.catalog.stored_queries import Policy, View

#: An object inside a database.
Content = Table | Namespace | UserType | Routine

#: Matches the tokens of a stored text that have OIDs. It also matches quoted strings and names, so
#: that their contents are not mistaken for such tokens.
_TOKEN = re.compile(
    r"""(?P<oids>\bpg_(?:proc|type)\."\d+"
        |'(?:[\d{},]|NULL)+'::(?:pg_catalog\.)?reg(?:class|type|proc|procedure|namespace)\b)
    |(?P<names>/\*\ names\ [^*]*\*/)
    |'(?:[^']|'')*'|"[^"]*"
    """,
    re.VERBOSE,
)
#: The place of the element type in an array's binary format.
_ELEMENT_TYPE = slice(8, 12)
#: The bits of a column's number in the OID of its default.
_COLUMN_BITS = 11


def _own_numbers(owner: Content) -> Iterator[int]:
    """Yield the numbers that an object and its parts have taken from the OID counter."""
    yield owner.oid & ~COMPOSITE_BITS
    if isinstance(owner, UserType):
        yield (owner.oid & ~COMPOSITE_BITS) + 1
        yield from (part.oid for parts in (owner.labels, owner.checks) for part in parts)
    elif isinstance(owner, Table):
        yield from filter(None, [owner.storage_id, *(index.storage_id for index in owner.indexes)])
        yield from (foreign_key.branch or foreign_key.oid for foreign_key in owner.foreign_keys)
        part_lists = (owner.indexes, owner.checks, owner.triggers, owner.security.policies)
        yield from (part.oid for parts in (*part_lists, owner.statistics) for part in parts)


def shown_oids(owner: Content) -> Iterator[int]:
    """Yield the OIDs under which the system catalogs may list an object and its parts."""
    for number in _own_numbers(owner):
        yield from (number | bits for bits in (0, CONSTRAINT_BIT, INDEX_BIT, COMPOSITE_BITS))
    if isinstance(owner, Table):
        defaults = (owner.oid << _COLUMN_BITS | COMPOSITE_BITS) % 2**32
        yield from range(defaults + 1, defaults + 1 + len(owner.columns))


def replaced_in(text: str) -> list[str]:
    """Return the constants of a stored text whose OIDs a copy replaces."""
    tokens = (match["oids"] or "" for match in _TOKEN.finditer(text))
    return [token for token in tokens if token.startswith("'")]


class Renumbering:
    """The new OIDs of some objects and of their parts."""

    def __init__(self, objects: Sequence[Content], numbers: Sequence[int]) -> None:
        """`numbers` are as many consecutive OIDs as `oids_needed` has returned."""
        types = {
            user_type.oid & ~COMPOSITE_BITS
            for user_type in objects
            if isinstance(user_type, UserType)
        }
        fresh_oids = iter(numbers)
        self._new: dict[int, int] = {}
        for old in sorted(
            {number for descriptor in objects for number in _own_numbers(descriptor)}
        ):
            # A type's OID is even, and that of its array type follows it.
            new = next(fresh_oids)
            self._new[old] = next(fresh_oids) if old in types and new % 2 else new

    @staticmethod
    def oids_needed(objects: Sequence[Content]) -> int:
        """Return the number of fresh OIDs that the copies of these objects need."""
        return sum(
            len(set(_own_numbers(descriptor))) + isinstance(descriptor, UserType)
            for descriptor in objects
        )

    def oid(self, old: int) -> int:
        """Return the new OID, with the same high bits.

        The OID of an object that is not copied stays.
        """
        number = old & ~COMPOSITE_BITS
        return self._new.get(number, number) | old & COMPOSITE_BITS

    def copy(self, original: Content) -> Content:
        """Return the first version of an object's copy."""
        first = replace(original, oid=self.oid(original.oid), version=1)
        match first:
            case Table():
                return self._relatives(self._table(first))
            case UserType():
                return self._type(first)
            case Routine():
                return self._routine(first)
            case Namespace():
                return first

    def _oids(self, old: Iterable[int]) -> tuple[int, ...]:
        return tuple(map(self.oid, old))

    def _numbers_in(self, text: str, pattern: str = r"\d+") -> str:
        return re.sub(pattern, lambda number: str(self.oid(int(number[0]))), text)

    def _text(self, text: str) -> str:
        def renumbered(token: re.Match[str]) -> str:
            if token["names"]:
                return self._numbers_in(token[0], r"(?<= )\d+")
            return self._numbers_in(token[0]) if token["oids"] else token[0]

        return _TOKEN.sub(renumbered, text)

    def _formula(self, formula: Formula) -> Formula:
        return Formula(self._text(formula.text), self._text(formula.shown))

    def _keys(self, keys: Iterable[KeyExpression]) -> tuple[KeyExpression, ...]:
        return tuple(
            replace(key, type_oid=self.oid(key.type_oid), formula=self._formula(key.formula))
            for key in keys
        )

    def _column(self, column: Column) -> Column:
        default = column.default
        if isinstance(default, tuple):
            default = (self.oid(default[0]), default[1])
        elif default is not None:
            default = self._text(default)

        type_oid = self.oid(column.type_oid)
        missing = column.missing
        if missing and type_oid != column.type_oid and type_oid % 2:
            array = bytearray(missing)
            element = int.from_bytes(array[_ELEMENT_TYPE], "big")
            array[_ELEMENT_TYPE] = self.oid(element).to_bytes(4, "big")
            missing = bytes(array)

        return replace(
            column,
            type_oid=type_oid,
            default=default,
            missing=missing,
            generated=column.generated and self._formula(column.generated),
            domain=column.domain and self.oid(column.domain),
        )

    def _check(self, check: Check) -> Check:
        condition = self._text(check.condition)
        shown = self._text(check.shown)
        return replace(check, oid=self.oid(check.oid), condition=condition, shown=shown)

    def _index(self, index: Index) -> Index:
        return replace(
            index,
            oid=self.oid(index.oid),
            storage_id=self.oid(index.storage_id),
            expressions=self._keys(index.expressions),
            condition=index.condition and self._formula(index.condition),
        )

    def _foreign_key(self, key: ForeignKey) -> ForeignKey:
        branch = key.branch and self.oid(key.branch)
        return replace(key, oid=self.oid(key.oid), parent=self.oid(key.parent), branch=branch)

    def _trigger(self, trigger: Trigger) -> Trigger:
        constraint = trigger.constraint
        return replace(
            trigger,
            oid=self.oid(trigger.oid),
            function=self.oid(trigger.function),
            when=trigger.when and (self._text(trigger.when[0]), self._text(trigger.when[1])),
            constraint=constraint
            and replace(constraint, referenced=self.oid(constraint.referenced)),
        )

    def _view(self, view: View) -> View:
        return replace(
            view,
            text=self._text(view.text),
            tables=tuple(replace(table, oid=self.oid(table.oid)) for table in view.tables),
            types=tuple(
                replace(used_type, oid=self.oid(used_type.oid)) for used_type in view.types
            ),
        )

    def _policy(self, policy: Policy) -> Policy:
        def condition(query: Sequence[Any], shown: Sequence[str] | None) -> list[Any]:
            formula = shown and astuple(self._formula(Formula.read(shown)))
            return [self._view(View.read(query)).fields(), formula]

        definition = list(policy.definition)
        definition[3:5] = [clause and condition(*clause) for clause in definition[3:5]]
        return replace(policy, oid=self.oid(policy.oid), definition=tuple(definition))

    def _hints(self, hints: Iterable[Hint]) -> Iterator[Hint]:
        # The copy has no history, and the name of a hint may have the OID of a partition.
        for hint in hints:
            if hint.name not in (TRUNCATED, CONVERTED, DETACHED):
                yield hint._replace(of=self.oid(hint.of), name=self._numbers_in(hint.name))

    def _table(self, table: Table) -> Table:
        policies = tuple(map(self._policy, table.security.policies))
        statistics = (
            replace(
                extended, oid=self.oid(extended.oid), expressions=self._keys(extended.expressions)
            )
            for extended in table.statistics
        )
        return replace(
            table,
            storage_id=self.oid(table.storage_id),
            columns=tuple(map(self._column, table.columns)),
            indexes=tuple(map(self._index, table.indexes)),
            checks=tuple(map(self._check, table.checks)),
            foreign_keys=tuple(map(self._foreign_key, table.foreign_keys)),
            comments=tuple(
                replace(comment, oid=self.oid(comment.oid)) for comment in table.comments
            ),
            view=table.view and self._view(table.view),
            hints=tuple(self._hints(table.hints)),
            triggers=tuple(map(self._trigger, table.triggers)),
            security=replace(table.security, policies=policies),
            statistics=tuple(statistics),
        )

    def _relatives(self, table: Table) -> Table:
        """Renumber a table's links with its parents and children, or a sequence's owner."""
        if table.sequence and table.sequence.owner:
            owner, column = table.sequence.owner
            return replace(table, sequence=replace(table.sequence, owner=(self.oid(owner), column)))

        partitioning = table.partitioning and replace(
            table.partitioning,
            keys=self._keys(table.partitioning.keys),
            partitions=self._oids(table.partitions),
        )
        inheritance = table.inheritance._replace(
            parents=self._oids(table.inheritance.parents),
            children=self._oids(table.inheritance.children),
        )
        return replace(
            table,
            referenced_by=self._oids(table.referenced_by),
            partitioning=partitioning,
            partition=table.partition and (self.oid(table.partition[0]), *table.partition[1:]),
            inheritance=inheritance,
        )

    def _type(self, user_type: UserType) -> UserType:
        return replace(
            user_type,
            labels=tuple(replace(label, oid=self.oid(label.oid)) for label in user_type.labels),
            columns=tuple(map(self._column, user_type.columns)),
            checks=tuple(map(self._check, user_type.checks)),
        )

    def _routine(self, routine: Routine) -> Routine:
        parameters = (
            parameter._replace(
                declared=parameter.declared._replace(oid=self.oid(parameter.declared.oid)),
                default=parameter.default and self._text(parameter.default),
            )
            for parameter in routine.parameters
        )
        aggregate = routine.aggregate and routine.aggregate._replace(
            state_type=self.oid(routine.aggregate.state_type),
            transition=self.oid(routine.aggregate.transition),
            finish=self.oid(routine.aggregate.finish),
        )
        program = routine.program
        if aggregate and program:
            # Its generated body calls functions by OID, and quotes are escaped in a program.
            program = self._numbers_in(program, r'(?<=pg_(?:proc|type)\.\\")\d+')
        is_bound = routine.standard_body or routine.aggregate
        return replace(
            routine,
            parameters=tuple(parameters),
            result=routine.result._replace(oid=self.oid(routine.result.oid)),
            source=self._text(routine.source) if is_bound else routine.source,
            program=program,
            aggregate=aggregate,
        )
