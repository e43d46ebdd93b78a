"""Mappings and templates name their parts that need a release level, and have bounded costs."""

from unittest.mock import AsyncMock, Mock

import pytest
import trio.testing

from phantomdb.core.search import Mapping
from phantomdb.server.search import values
from phantomdb.server.search.indexes import writer
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.templates import INDEX, LEGACY, Templates, read_template
from phantomdb.server.search.rest.templates import _simulate


@pytest.mark.parametrize("is_dynamic", [False, True])
@pytest.mark.parametrize(
    ("format_", "is_new"),
    [
        ("HH:mm:ss.SSSSSS", True),
        ("yyyy-MM-dd || epoch_millis", True),
        ("8date_time", True),
        ("HH:mm:ss.SSS'S'||epoch_millis", False),
        ("8yyyy-MM-dd || yyyy", False),
    ],
)
def test_a_date_format_needs_level_1_if_earlier_releases_refuse_it(format_, is_new, is_dynamic):
    field = {"type": "date", "format": format_}
    dynamic = {"dynamic_templates": [{"dates": {"mapping": field}}]}
    mappings = dynamic if is_dynamic else {"properties": {"at": field}}
    assert any(Definition.empty({}).with_mappings(mappings).parts_of_level_1()) == is_new


@pytest.mark.parametrize(
    "field",
    [
        {"type": "wildcard"},
        {"type": "keyword", "fields": {"text": {"type": "match_only_text"}}},
        {"properties": {"inner": {"type": "text", "fielddata": True}}},
        {"type": "binary", "doc_values": True},
    ],
)
def test_the_types_and_options_of_log_templates_need_level_1(field):
    for mappings in (
        {"properties": {"a": field}},
        {"dynamic_templates": [{"a": {"mapping": field}}]},
    ):
        assert any(Definition.empty({}).with_mappings(mappings).parts_of_level_1())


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
