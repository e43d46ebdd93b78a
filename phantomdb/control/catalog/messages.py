"""Decodes the core's messages and syntax trees, guided by type annotations.

The fields of a message are the arguments of a dataclass or a function. In a field:

- an array becomes a tuple, and a map becomes a dataclass;
- a variant, `{name: fields}` or a bare name, picks the class of that name from a union;
- a byte string holds a descriptor, or a part of one, in its stored form.

`rust_core/sql/statement/src/schema/message` derives the encoders.
"""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, is_dataclass
from enum import EnumType
from functools import cache
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

import cbor2

from phantomdb.control.catalog.descriptors import Descriptor, decode_any


@dataclass(frozen=True, slots=True)
class Message:
    """A message whose `kind` selects the dataclass or function that takes its `fields`."""

    kind: str
    fields: Mapping[str, Any] = field(default_factory=dict)


@cache
def parameters_of(target: Callable[..., object]) -> Mapping[str, Any]:
    """Return the annotations of the parameters of a dataclass or a function."""
    return {
        name: parameter.annotation
        for name, parameter in inspect.signature(target).parameters.items()
    }


def call[T](target: Callable[..., T], fields: Mapping[str, Any], /, **offered: object) -> T:
    """Call `target` with all decoded fields, and with those of `offered` that it takes."""
    parameters = parameters_of(target)
    arguments = {name: value for name, value in offered.items() if name in parameters}
    arguments |= {name: convert(value, parameters[name]) for name, value in fields.items()}
    return target(**arguments)


def call_with_node[T](target: Callable[..., T], node: Mapping[str, Any], /, **offered: object) -> T:
    """Like `call`, with only those fields of a syntax node that `target` takes.

    A parameter may end in an underscore, so that it shadows no Python builtin.
    """
    names = (name for name in parameters_of(target) if name not in offered)
    return call(target, {name: node[name.removesuffix("_")] for name in names}, **offered)


class SyntaxNode:
    """The base of dataclasses that declare some fields of a node of PostgreSQL's syntax tree."""

    __slots__ = ()


@cache
def _alternatives(annotation: Any) -> tuple[Any, ...]:
    members = get_args(annotation) if isinstance(annotation, UnionType) else (annotation,)
    return tuple(member for member in members if member is not NoneType)


def convert(value: Any, annotation: Any) -> Any:
    """Return a decoded CBOR value as an instance of the annotated type."""
    alternatives = _alternatives(annotation)
    wanted = alternatives[0]
    if value is None or wanted in (str, int, bool, bytes, Any):
        return value

    if isinstance(value, bytes):
        if wanted in _alternatives(Descriptor):
            return decode_any(value)
        value = cbor2.loads(value)
        if hasattr(wanted, "read"):
            return wanted.read(value)

    if get_origin(wanted) is tuple:
        items = get_args(wanted)
        if items[-1] is Ellipsis:
            items = items[:1] * len(value)
        return tuple(convert(*pair) for pair in zip(value, items, strict=True))
    if isinstance(wanted, EnumType):
        return wanted(value)
    return _instance(value, alternatives) if is_dataclass(wanted) else value


def _instance(value: Any, alternatives: tuple[Any, ...]) -> Any:
    """Decode a struct, a variant or a syntax node as one of some dataclasses."""
    wanted = alternatives[0]
    is_syntax = issubclass(wanted, SyntaxNode)
    # The syntax tree wraps a node in a variant wherever the grammar allows several kinds.
    is_wrapped = is_syntax and "node" in value
    if is_wrapped or len(alternatives) > 1:
        variant = value["node"] if is_wrapped else value
        [(name, value)] = ({variant: {}} if isinstance(variant, str) else variant).items()
        wanted = {alternative.__name__: alternative for alternative in alternatives}[name]
    return call_with_node(wanted, value) if is_syntax else call(wanted, value)
