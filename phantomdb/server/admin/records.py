"""The routes that Patroni lacks: decisions, audit rows and tokens."""

import json
import re
from datetime import datetime, timedelta
from functools import partial
from urllib.parse import parse_qsl

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import AUDIT, DECISIONS, TOKENS
from phantomdb.control.cluster.journal import PAGE_MAX, Journal
from phantomdb.core.rows import RowSpan, RowWrite
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power, digest, newest_role

#: The default number of journal entries in a response.
_PAGE = 50
#: The default and maximum lifetime of a token.
_TOKEN_S, _TOKEN_S_MAX = 30 * 86_400, 3_650 * 86_400
#: The most unexpired tokens, since all are read at once.
_TOKENS_MAX = 1_000
#: The fields of a token that are listed.
_SHOWN = ("id", "role", "expires")


async def _journal(relation: int, call: Call) -> Response:
    asked = dict(parse_qsl(call.request.query))
    if not all(re.fullmatch(r"[1-9][0-9]{0,17}", number) for number in asked.values()):
        raise UsageError("limit and upto must be positive integers")
    count = min(int(asked.get("limit", _PAGE)), PAGE_MAX)
    upto = int(asked["upto"]) if "upto" in asked else None
    return Response.of(await Journal(call.services.node, relation).read(count, upto=upto))


async def _tokens(call: Call) -> list[dict[str, str]]:
    [rows] = await call.services.node.read_rows(SYSTEM_GROUP, [RowSpan(TOKENS)])
    return [json.loads(row.value) for row in rows]


def _removal(token: dict[str, str]) -> RowWrite:
    return RowWrite(TOKENS, [token["digest"]], None, None)


async def _list_tokens(call: Call) -> Response:
    return Response.of([{name: token[name] for name in _SHOWN} for token in await _tokens(call)])


async def _create_token(call: Call) -> Response:
    body, node = call.body("role", "seconds"), call.services.node
    name, seconds = taken(body, "role", ""), taken(body, "seconds", _TOKEN_S)
    if not 0 < seconds <= _TOKEN_S_MAX:
        raise UsageError(f"a token's lifetime must be 1 to {_TOKEN_S_MAX} seconds")
    role = await newest_role(node, name, "")
    if not role.oid:
        raise UsageError(f'there is no role "{name}" that may log in')
    there = await _tokens(call)
    expired = [token for token in there if datetime.fromisoformat(token["expires"]) <= node.now()]
    if len(there) - len(expired) >= _TOKENS_MAX:
        raise Refused(f"the limit of {_TOKENS_MAX} tokens is reached", hint="Revoke some.")
    secret = f"phantom_{call.services.random.randbytes(32).hex()}"
    expires = (node.now() + timedelta(seconds=seconds)).isoformat(timespec="milliseconds")
    shown = {"id": digest(secret)[:12], "role": name, "expires": expires}
    row = json.dumps({**shown, "oid": role.oid, "digest": digest(secret)}).encode()
    await call.audit(shown, [RowWrite(TOKENS, [digest(secret)], row, 0), *map(_removal, expired)])
    return Response.of(shown | {"token": secret}, 201)


async def _revoke_token(call: Call) -> Response:
    wanted = taken(call.body("id"), "id", "")
    found = [token for token in await _tokens(call) if token["id"] == wanted]
    if not found:
        return Response.of({"error": "there is no token with that id"}, 404)
    await call.audit({"id": wanted}, [*map(_removal, found)])
    return Response.saying(f"token {wanted} is revoked")


ROUTES: Routes = {
    ("GET", "/v1/decisions"): (Power.MONITOR, partial(_journal, DECISIONS)),
    ("GET", "/v1/audit"): (Power.ADMIN, partial(_journal, AUDIT)),
    ("GET", "/v1/tokens"): (Power.ADMIN, _list_tokens),
    ("POST", "/v1/tokens"): (Power.ADMIN, _create_token),
    ("DELETE", "/v1/tokens"): (Power.ADMIN, _revoke_token),
}
