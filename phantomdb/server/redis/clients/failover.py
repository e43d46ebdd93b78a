"""SENTINEL and CLUSTER, with which clients find a live node. Each is off until a setting is made.

The cluster is shown as one shard with all slots. With more, clients would send SCAN and DBSIZE to
each, and see every key several times. No node ever redirects a command.
"""

from binascii import crc_hqx

from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.table import NO_KEY, Args, Table
from phantomdb.server.redis.replies import NULL_ARRAY, OK, Reply, ReplyError, Verbatim
from phantomdb.server.redis.topology import Listener

TABLE = Table[Client]("cluster", NO_KEY)
_SLOTS = 16_384


def _master_name(client: Client) -> bytes:
    if name := client.server.maintenance.settings.values["sentinel-master-name"]:
        return name.encode()
    raise ReplyError(
        "ERR SENTINEL is disabled; enable it with CONFIG SET sentinel-master-name NAME"
    )


def _check_master(client: Client, name: bytes) -> None:
    if name != _master_name(client):
        raise ReplyError("ERR No such master with that name")


def _instance(name: bytes, listener: Listener, flags: bytes) -> dict[bytes, Reply]:
    address: dict[bytes, Reply] = {b"ip": listener.host, b"port": b"%d" % listener.port}
    return {b"name": name, **address, b"runid": listener.name, b"flags": flags}


def _master(client: Client) -> Reply:
    name, topology = _master_name(client), client.server.topology
    primary, *others = (live := topology.live()) or [topology.own]
    return _instance(name, primary, b"master" if live else b"s_down,o_down,master") | {
        b"role-reported": b"master",
        b"num-slaves": b"0",
        b"num-other-sentinels": b"%d" % len(others),
        b"quorum": b"%d" % (len(client.server.node.members) // 2 + 1),
    }


@TABLE.add("sentinel|masters", 2)
async def _masters(client: Client, _args: Args) -> Reply:
    return [_master(client)]


@TABLE.add("sentinel|master", 3)
async def _named_master(client: Client, args: Args) -> Reply:
    _check_master(client, args[1])
    return _master(client)


@TABLE.add("sentinel|get-master-addr-by-name", 3)
async def _master_address(client: Client, args: Args) -> Reply:
    if args[1] != _master_name(client) or not (live := client.server.topology.live()):
        return NULL_ARRAY
    return [live[0].host, b"%d" % live[0].port]


@TABLE.add("sentinel|replicas", 3)
@TABLE.add("sentinel|slaves", 3)
async def _replicas(client: Client, args: Args) -> Reply:
    """Name none: every node reports the role of a master, which clients would reject here."""
    _check_master(client, args[1])
    return []


@TABLE.add("sentinel|sentinels", 3)
async def _sentinels(client: Client, args: Args) -> Reply:
    _check_master(client, args[1])
    topology = client.server.topology
    return [
        _instance(listener.name, listener, b"sentinel")
        for listener in topology.live()
        if listener != topology.own
    ]


@TABLE.add("sentinel|myid", 2)
async def _sentinel_id(client: Client, _args: Args) -> Reply:
    _master_name(client)
    return client.server.topology.own.name


def _check_cluster(client: Client) -> None:
    if not client.server.maintenance.settings.is_cluster:
        raise ReplyError("ERR This instance has cluster support disabled")


def _nodes(client: Client) -> list[Listener]:
    _check_cluster(client)
    if live := client.server.topology.live():
        return live
    raise ReplyError("CLUSTERDOWN this node reaches no majority")


@TABLE.add("cluster|slots", 2)
async def _slots(client: Client, _args: Args) -> Reply:
    nodes: list[Reply] = [
        [listener.host, listener.port, listener.name, {}] for listener in _nodes(client)
    ]
    return [[0, _SLOTS - 1, *nodes]]


@TABLE.add("cluster|shards", 2)
async def _shards(client: Client, _args: Args) -> Reply:
    nodes: list[Reply] = [
        {
            b"id": listener.name,
            b"port": listener.port,
            b"ip": listener.host,
            b"endpoint": listener.host,
            b"role": b"replica" if at else b"master",
            b"replication-offset": 0,
            b"health": b"online",
        }
        for at, listener in enumerate(_nodes(client))
    ]
    return [{b"slots": [0, _SLOTS - 1], b"nodes": nodes}]


@TABLE.add("cluster|nodes", 2)
async def _node_lines(client: Client, _args: Args) -> Reply:
    nodes, lines = _nodes(client), []
    for at, listener in enumerate(nodes):
        own = b"myself," * (listener == client.server.topology.own)
        role = b"slave " + nodes[0].name if at else b"master -"
        slots = b"" if at else b" 0-%d" % (_SLOTS - 1)
        address = b"%b %b:%d@0" % (listener.name, listener.host, listener.port)
        lines.append(b"%b %b%b 0 0 1 connected%b\n" % (address, own, role, slots))
    return Verbatim(b"".join(lines).decode())


@TABLE.add("cluster|info", 2)
async def _cluster_info(client: Client, _args: Args) -> Reply:
    _check_cluster(client)
    live = client.server.topology.live()
    fields = {
        "state": "ok" if live else "fail",
        "slots_assigned": _SLOTS,
        "slots_ok": _SLOTS if live else 0,
        "slots_pfail": 0,
        "slots_fail": 0 if live else _SLOTS,
        "known_nodes": len(live) or 1,
        "size": 1,
        "current_epoch": 1,
        "my_epoch": 1,
    }
    return Verbatim("".join(f"cluster_{name}:{value}\r\n" for name, value in fields.items()))


@TABLE.add("cluster|myid", 2)
async def _cluster_id(client: Client, _args: Args) -> Reply:
    _check_cluster(client)
    return client.server.topology.own.name


@TABLE.add("cluster|keyslot", 3)
async def _keyslot(client: Client, args: Args) -> Reply:
    _check_cluster(client)
    tag, closing, _ = args[1].partition(b"{")[2].partition(b"}")
    return crc_hqx(tag if tag and closing else args[1], 0) % _SLOTS


@TABLE.add("readonly", 1)
@TABLE.add("readwrite", 1)
@TABLE.add("asking", 1)
async def _routing_hint(client: Client, _args: Args) -> Reply:
    """Change nothing, since every node takes every command."""
    _check_cluster(client)
    return OK
