"""The part of a descriptor that only a sequence has."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from string.templatelib import Template
from typing import Any

from phantomdb.base.sql_templates import render_text


def _check_position(oid: int, minimum: int, maximum: int) -> Template:
    return t"""DO $$ DECLARE reached bigint; BEGIN
    IF NOT pg_catalog.has_sequence_privilege({oid:l}::oid, 'SELECT') THEN
        RAISE 'narrowing a sequence without SELECT on it is not supported'
            USING ERRCODE = 'feature_not_supported', HINT = 'Grant that privilege, or add RESTART.';
    END IF;
    EXECUTE pg_catalog.format('SELECT last_value FROM %s', {oid:l}::regclass) INTO reached;
    IF reached < {minimum:l} THEN
        RAISE 'RESTART value (%) cannot be less than MINVALUE (%)', reached, {minimum:l}
            USING ERRCODE = 'invalid_parameter_value';
    ELSIF reached > {maximum:l} THEN
        RAISE 'RESTART value (%) cannot be greater than MAXVALUE (%)', reached, {maximum:l}
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
END $$"""


@dataclass(frozen=True, slots=True)
class SequenceOptions:
    """A sequence's options. `owner` is the table and column that own it."""

    type_oid: int
    start: int
    increment: int
    minimum: int
    maximum: int
    cycles: bool
    cache: int
    owner: tuple[int, int] | None = None
    #: The value of RESTART WITH, which overrides `start`.
    restart: int | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> SequenceOptions:
        """Decode the stored form."""
        type_oid, start, increment, minimum, maximum, cycles, cache, owner, *restart = fields[:9]
        owned_by = None if owner is None else tuple(owner)
        options = (type_oid, start, increment, minimum, maximum, cycles, cache, owned_by)
        return cls(*options, *restart)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        fields = [getattr(self, name) for name in self.__slots__]
        return fields if self.restart is not None else fields[:-1]

    def continuing(self, former: SequenceOptions) -> SequenceOptions:
        """Return these options with the former first value, which only RESTART may change."""
        first = former.start if former.restart is None else former.restart
        return replace(self, restart=None if first == self.start else first)

    def checks(self, former: SequenceOptions, oid: int) -> tuple[str, ...]:
        """Return the steps that refuse these bounds if the sequence stands outside them."""
        if self.minimum <= former.minimum and self.maximum >= former.maximum:
            return ()
        return (render_text(_check_position(oid, self.minimum, self.maximum)),)
