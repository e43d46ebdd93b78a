"""Routes that write and read documents by id, one at a time or in bulk."""

import base64
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

import trio

from phantomdb.base.budget import charge
from phantomdb.base.errors import PhantomError
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal, invalid, no_routing, translated
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.documents import (
    BATCH_ROWS,
    Document,
    DocumentRows,
    ExternalVersion,
    Update,
    Write,
)
from phantomdb.server.search.indexes.malformed import ignored_fields
from phantomdb.server.search.indexes.writer import Writer
from phantomdb.server.search.query import source
from phantomdb.server.search.query.source import SourceFilter
from phantomdb.server.search.rest.calls import OF_WAITING, Call, Router, lines, parse
from phantomdb.server.search.shards.executor import OUTDATED
from phantomdb.server.search.values import Json

ID_BYTES_MAX = 512
BULK_ITEMS_MAX = 200_000
MGET_DOCUMENTS_MAX = 10_000
#: The most bytes of documents in the reply to `_mget`.
MGET_BYTES_MAX = 100 << 20
_ACTIONS = ("index", "create", "update", "delete")
_CONDITION = ("if_seq_no", "if_primary_term")
_VERSIONING = ("version", "version_type")
_OF_ITEMS = frozenset(
    ("_index", "_id", "retry_on_conflict", "routing", "require_alias", *_CONDITION, *_VERSIONING)
)
#: How many items are read or formatted between two pauses.
_ITEMS_AT_ONCE = 128
#: About the memory of an item and of its reply, without the document and the index's name.
_ITEM_BYTES = 500


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    writing = (*OF_WAITING, "refresh", "routing", "require_alias")
    reading = (*source.PARAMETERS, "refresh", "realtime", "preference", "routing")
    router.add(
        "PUT POST", "/{index}/_doc/*", _index, *writing, *_CONDITION, *_VERSIONING, "op_type"
    )
    router.add("POST", "/{index}/_doc", _index, *writing, "op_type")
    router.add("PUT POST", "/{index}/_create/*", partial(_write, "create"), *writing)
    router.add(
        "DELETE", "/{index}/_doc/*", partial(_write, "delete"), *writing, *_CONDITION, *_VERSIONING
    )
    updating = (*writing, *_CONDITION, "retry_on_conflict")
    router.add("POST", "/{index}/_update/*", partial(_write, "update"), *updating)
    router.add("PUT POST", "/_bulk /{index}/_bulk", _bulk, *writing)
    router.add("GET", "/{index}/_doc/*", _get, *reading)
    router.add("GET", "/{index}/_source/*", _get_source, *reading)
    router.add("GET POST", "/_mget /{index}/_mget", _mget, *reading)


def _checked_id(given: object) -> str:
    text = values.text(given, "_id")
    if not text or "\0" in text or len(text.encode()) > ID_BYTES_MAX:
        raise invalid(f"an id has 1 to {ID_BYTES_MAX} bytes, and no NUL character")
    if routing.id_of(text) != text:
        raise invalid(f"the end of the id [{values.shown(text)}] is reserved for [routing]")
    return text


def _complete(write: Write, options: Mapping[str, object], new_id: Callable[[], str]) -> None:
    """Validate a write's id, condition and body. Raises the error that fails it."""
    if "_id" in options:
        write.id = _checked_id(options["_id"])
    elif write.action in ("index", "create"):
        write.id = new_id()
    else:
        raise invalid("id is missing")
    if not write.index:
        raise invalid("index is missing")
    write.routing = routing.read(options.get("routing"))
    if "require_alias" in options and write.action != "delete":
        write.requires_alias = values.boolean(options["require_alias"], "require_alias")
    if "if_seq_no" in options or "if_primary_term" in options:
        if write.action == "create" or not all(name in options for name in (*_CONDITION, "_id")):
            raise invalid("[if_seq_no] needs [if_primary_term] and an id, and cannot create")
        write.if_seq_no = values.integer(options["if_seq_no"], "if_seq_no", 0, values.LONG_MAX)
        if values.integer(options["if_primary_term"], "if_primary_term", 1) != 1:
            raise write.conflict("the primary term is always 1")
    write.external = _read_version(write, options)
    if write.action == "update":
        write.update, write.source = _read_update(write.source), b""
    elif write.action != "delete" and not write.source:
        raise invalid("source is missing")


def _read_version(write: Write, options: Mapping[str, object]) -> ExternalVersion | None:
    if "version" not in options and options.get("version_type", "internal") == "internal":
        return None
    kinds = ("internal", "external", "external_gt", "external_gte")
    kind = values.choice(options.get("version_type", "internal"), "version_type", kinds)
    if kind == "internal":
        raise invalid(
            "an internal [version] is no condition; use [if_seq_no] and [if_primary_term]"
        )
    is_plain = write.action in ("index", "delete") and write.if_seq_no is None
    if not is_plain or "_id" not in options or "version" not in options:
        raise invalid(f"[{kind}] needs a [version] and an id, in a plain index or delete")
    number = values.integer(options["version"], "version", 0, values.LONG_MAX)
    return ExternalVersion(number, replaces_equal=kind == "external_gte")


def _read_update(text: bytes) -> Update:
    body = values.members(parse(text), "update", ("doc", "upsert", "doc_as_upsert", "detect_noop"))
    changes = values.members(values.required(body, "doc", "update"), "doc")
    upsert = values.members(body["upsert"], "upsert") if "upsert" in body else None
    is_upsert = values.boolean(body.get("doc_as_upsert", False), "doc_as_upsert")
    detects_noop = values.boolean(body.get("detect_noop", True), "detect_noop")
    return Update(changes, changes if is_upsert else upsert, detects_noop)


def _new_id(call: Call) -> str:
    return base64.urlsafe_b64encode(call.services.random.randbytes(15)).decode()


async def run_writes(call: Call, writes: Sequence[Write]) -> None:
    """Give each write its result or its error."""
    services = call.services
    if "refresh" in call.parameters:
        values.choice(
            call.parameters["refresh"] or "true", "refresh", ("true", "false", "wait_for")
        )

    async def authorize(index: Index) -> None:
        if not await services.access.has(call.role, "UPDATE", index):
            await services.access.require(call.role, "INSERT", [index])

    call.begin_writing()
    seq_no = 1_000 * services.now_ms() + int(1_000 * services.random.random())
    await Writer(
        services.catalog, services.lifecycle, services.sessions, call.role, authorize, seq_no
    ).run(writes)
    done = sum(write.result in ("created", "updated", "deleted") for write in writes)
    services.metrics.counts["documents_written"] += done


def _copies(call: Call, name: str) -> Json:
    """Return a write's `_shards`: the copies of a shard, and the majority that surely has it."""
    index = call.services.catalog.indexes.get(name)
    total = len(call.services.topology.holders(index.groups[0])) if index else 1
    return {"total": total, "successful": (total + 1) // 2, "failed": 0}


def _outcome(write: Write, shards: Json) -> Json:
    return {
        "_index": write.index,
        "_id": write.id,
        "_version": write.version,
        "result": write.result,
        "_shards": dict.fromkeys(shards, 0) if write.result == "noop" else shards,
        "_seq_no": write.seq_no,
        "_primary_term": 1,
    }


def _refreshed(call: Call) -> Json:
    return {"forced_refresh": True} if call.parameters.get("refresh") in ("", "true") else {}


async def _index(call: Call) -> Json:
    action = values.choice(call.parameters.get("op_type", "index"), "op_type", _ACTIONS[:2])
    return await _write(action, call)


async def _write(action: str, call: Call) -> Json:
    write = Write(action, call.index, "", b"" if action == "delete" else call.body.strip())
    _complete(
        write, call.parameters | ({"_id": call.name} if call.name else {}), partial(_new_id, call)
    )
    await run_writes(call, [write])
    if write.error:
        raise write.error
    call.status = write.status
    return _outcome(write, _copies(call, write.index)) | _refreshed(call)


def _read_item(call: Call, number: int, line: bytes, rest: Iterator[bytes]) -> Write:
    """Read one action of `_bulk`. An unreadable action line fails the whole request."""
    given = values.members(parse(line), f"action {number}")
    # Elasticsearch skips the keys behind the action, and some clients keep counters there.
    (action, options), *others = given.items() or [("", None)]
    if (
        action not in _ACTIONS
        or not isinstance(options, dict)
        or any(k in _ACTIONS for k, _ in others)
    ):
        expected = f"expected one of [{', '.join(_ACTIONS)}] with an object"
        raise illegal(f"Malformed action {number}, {expected} but found [{values.shown(action)}]")
    name = options.get("_index", call.index)
    write = Write(action, name if isinstance(name, str) else "", "")
    if action != "delete":
        write.source = next(rest, b"")
    try:
        options = {key: value for key, value in options.items() if value is not None}
        _complete(write, call.parameters | options, partial(_new_id, call))
        values.members(options, action, _OF_ITEMS)
    except SearchError as error:
        write.error = error
    return write


async def _bulk(call: Call) -> Json:
    writes: list[Write] = []
    pacer, rest = Pacer(), lines(call.body)
    for at, line in enumerate(rest):
        if line:
            writes.append(_read_item(call, len(writes) + 1, line, rest))
            charge(_ITEM_BYTES + 3 * len(writes[-1].index))
        if at % _ITEMS_AT_ONCE == 0 or (writes and writes[-1].update):
            await pacer.pause()
        if len(writes) > BULK_ITEMS_MAX:
            reason = f"a bulk request has at most {BULK_ITEMS_MAX} items"
            raise SearchError(413, "illegal_argument_exception", reason)
    if not writes:
        raise invalid("no requests added")
    await run_writes(call, writes)
    shards = {name: _copies(call, name) for name in dict.fromkeys(write.index for write in writes)}
    items = []
    for start in range(0, len(writes), _ITEMS_AT_ONCE):
        some = writes[start : start + _ITEMS_AT_ONCE]
        items += [
            values.raw(values.dumps(_item(call, write, shards[write.index]))) for write in some
        ]
        await pacer.pause()
    return {
        "took": int(1_000 * (trio.current_time() - call.began)),
        "errors": any(write.error for write in writes),
        "items": items,
    }


def _item(call: Call, write: Write, shards: Json) -> Json:
    if write.error:
        own: Json = {"_index": write.index, "_id": write.id or None, "error": write.error.cause()}
    else:
        own = _outcome(write, shards) | _refreshed(call)
    own["status"] = write.status
    return {write.action: own}


async def _document_reply(
    index: Index, name: str, document: Document | None, wanted: SourceFilter
) -> Json:
    shown: Json = {"_index": index.name, "_id": name}
    if document is None:
        return shown | {"found": False}
    shown |= {"_version": document.version, "_seq_no": document.seq_no, "_primary_term": 1}
    if not wanted.is_wanted:
        return shown | {"found": True}
    if document.routing is not None:
        shown["_routing"] = document.routing
    if ignored := await ignored_fields(index.definition, document.source, Pacer()):
        shown["_ignored"] = ignored
    return shown | {"found": True, "_source": await wanted.apply(document.source)}


def _row_of(call: Call, name: str, document_id: str, given: object) -> tuple[Index, str]:
    """Return the index and the key of a document with the `given` routing."""
    index, options = call.services.catalog.only_member(name)
    own = routing.of_document(name, options, routing.read(given))
    if index.definition.requires_routing and own is None:
        raise no_routing(index.name, document_id)
    return index, index.key_of(document_id, own)


async def _get(call: Call) -> Json:
    name, wanted = _checked_id(call.name), SourceFilter.read({}, call.parameters)
    catalog = call.services.catalog

    async def read() -> Json:
        index, key = _row_of(call, call.index, name, call.parameters.get("routing"))
        rows = DocumentRows(catalog, call.services.sessions, call.role, index)
        document = (await rows.get([key])).get(key)
        call.status = 200 if document else 404
        return await _document_reply(index, name, document, wanted)

    # A routed key depends on the count of shards, and the index may have been created again.
    if call.index in catalog.indexes and not call.parameters.get("routing"):
        try:
            return await read()
        except PhantomError as error:
            if error.sqlstate != OUTDATED:  # An alias may have taken the name.
                raise
    await catalog.refresh_for([call.index])
    return await read()


async def _get_source(call: Call) -> object:
    found = await _get(call)
    if "_source" not in found:
        reason = f"Document not found [{call.index}]/[{call.name}]"
        raise SearchError(404, "resource_not_found_exception", reason)
    return found["_source"]


class _Wanted(NamedTuple):
    """A document of `_mget`, and what to show of it or why nothing."""

    index_name: str
    id: str
    key: str
    source: SourceFilter | SearchError


async def _read_mget(call: Call, pacer: Pacer) -> list[_Wanted]:
    body = call.json(("docs", "ids"))
    docs = [
        *values.array(body.get("docs", []), "docs", MGET_DOCUMENTS_MAX),
        *(
            {"_id": document_id}
            for document_id in values.array(body.get("ids", []), "ids", MGET_DOCUMENTS_MAX)
        ),
    ]
    if not docs:
        raise invalid("no documents to get")
    default = SourceFilter.read({}, call.parameters)
    names = (doc.get("_index", call.index) for doc in docs if isinstance(doc, dict))
    await call.services.catalog.refresh_for(name for name in names if isinstance(name, str))
    wanted = []
    for given in docs:
        doc = values.members(given, "docs", ("_index", "_id", "_source", "routing"))
        if not (index := values.text(doc.get("_index", call.index), "_index")):
            raise invalid("index is missing")
        own = SourceFilter.read(doc["_source"], {}) if "_source" in doc else default
        name = _checked_id(values.required(doc, "_id", "docs"))
        try:
            value = doc.get("routing", call.parameters.get("routing"))
            found, key = _row_of(call, index, name, value)
            wanted.append(_Wanted(found.name, name, key, own))
        except SearchError as error:
            wanted.append(_Wanted(index, name, "", error))
        await pacer.pause()
    return wanted


async def _mget(call: Call) -> Json:
    catalog = call.services.catalog
    pacer = Pacer()
    wanted = await _read_mget(call, pacer)
    by_shard: defaultdict[tuple[str, int], set[str]] = defaultdict(set)
    indexes: dict[str, Index] = {}
    for name, _, key, own in wanted:
        if isinstance(own, SourceFilter):
            indexes[name] = catalog.get(name)
            by_shard[name, indexes[name].shard_of(key)].add(key)
    found: dict[tuple[str, str], Document | SearchError] = {}
    size_bytes = 0
    for (name, _), ids in by_shard.items():
        listed = sorted(ids)
        for some in (listed[at : at + BATCH_ROWS] for at in range(0, len(ids), BATCH_ROWS)):
            try:
                rows = DocumentRows(catalog, call.services.sessions, call.role, catalog.get(name))
                documents = await rows.get(some)
                found |= {(name, key): document for key, document in documents.items()}
                size_bytes += sum(len(document.source) for document in documents.values())
            except (SearchError, PhantomError) as error:
                found |= dict.fromkeys(((name, key) for key in some), translated(error))
            _check_size(size_bytes)
    docs, size_bytes = [], 0
    for name, document_id, key, own in wanted:
        document = own if isinstance(own, SearchError) else found.get((name, key))
        charge(
            _ITEM_BYTES
            + 5 * len(name)
            + (len(document.source) if isinstance(document, Document) else 0)
        )
        if isinstance(document, SearchError):
            docs.append({"_index": name, "_id": document_id, "error": document.body()["error"]})
        elif isinstance(own, SourceFilter):
            _check_size(size_bytes := size_bytes + (len(document.source) if document else 0))
            docs.append(await _document_reply(indexes[name], document_id, document, own))
        await pacer.pause()
    return {"docs": docs}


def _check_size(size_bytes: int) -> None:
    if size_bytes > MGET_BYTES_MAX:
        raise illegal(f"the documents of a reply have at most {MGET_BYTES_MAX} bytes")
