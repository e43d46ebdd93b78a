"""Mappings and templates have bounded costs."""

from unittest.mock import AsyncMock, Mock

import trio.testing

from phantomdb.core.search import Mapping
from phantomdb.server.search import values
from phantomdb.server.search.indexes import writer
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.templates import INDEX, LEGACY, Templates, read_template
from phantomdb.server.search.rest.templates import _simulate


def test_one_walk_of_a_document_measures_all_of_its_vectors(monkeypatch):
    monkeypatch.setattr(writer, "leaves_of", walk := Mock(wraps=writer.leaves_of))
    lengths = {f"v{it}": it for it in range(1, 10)}
    fields = {name: {"type": "dense_vector"} for name in lengths}
    unsized = Definition.empty({}).with_mappings({"properties": fields})
    source = values.dumps({name: [1] * it for name, it in lengths.items()})

    extension = writer._Extension(unsized)
    extension.take(Mock(source=source), *Mapping(unsized.text).check([source]))
    sized = extension.apply(unsized)
    assert {name: it.mapping["dims"] for name, it in sized.fields.items()} == lengths
    assert walk.call_count == 1


async def test_other_tasks_run_during_the_search_for_overlapping_templates():
    templates = Templates()
    for kind, name, pattern in ((INDEX, "own", "a*"), (INDEX, "far", "b*"), (LEGACY, "near", "*z")):
        body = read_template(kind, {"index_patterns": pattern})
        templates = templates.with_template(kind, name, body)
    call = Mock()
    call.name = "ab"
    call.services.lifecycle.templates.load = AsyncMock(return_value=templates)

    with trio.testing.assert_checkpoints():
        reply = await _simulate(call)
    assert reply["overlapping"] == [{"name": "near", "index_patterns": ["*z"]}]
