"""Opens a node's data directory, first making it part of a cluster if it is new.

A new directory forms a cluster if the `--join` list names the node itself, or if there is no
`--join`. Otherwise, or if that list's cluster already exists, it joins. A restored directory always
forms a cluster: alone, or, if the backup was restored to several nodes, with the directories that
hold the other parts. The result is durable before any other node relies on it. Formation messages
from other nodes are answered throughout, and after every restart.
"""

import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

import trio

from phantomdb.base.errors import IdentityTaken, NotFormed, Refused, UsageError
from phantomdb.base.settings import NodeSettings
from phantomdb.base.world import Address, Random
from phantomdb.control.cluster.formation import (
    Ask,
    Formation,
    LocalIdentity,
    NotAMember,
    answer_as_member,
    check_list,
    cluster_of,
)
from phantomdb.control.cluster.joining.discovery import Discovery
from phantomdb.control.cluster.joining.joiner import (
    Joiner,
    has_cluster,
    join_request,
    probe_all,
    store_welcome,
)
from phantomdb.control.cluster.membership import stored_list
from phantomdb.control.cluster.nodes import NodeList, NodeState
from phantomdb.control.cluster.restored import RestorePart
from phantomdb.core import Node, claim, messages
from phantomdb.core.changes.restorer import RESTORED
from phantomdb.core.messages import Form, MalformedMessage, Message, Probe, Refusal

logger = logging.getLogger("phantomdb.cluster.joining.directory")


class Joining:
    """Joins one node to its cluster."""

    def __init__(
        self,
        settings: NodeSettings,
        random: Random,
        open_core: Callable[[], Node],
        ask: Ask,
        discovery: Discovery,
    ) -> None:
        """`open_core` opens the directory; raises `NotFormed` while it belongs to no cluster."""
        self._settings = settings
        self._random = random
        self._open_core = open_core
        self._ask = ask
        self._discovery = discovery
        #: The formation or the join that is under way while the directory has no cluster.
        self._bootstrap: Formation | Joiner | None = None
        #: The `Form` message that founded the cluster, once the directory is open.
        self._bootstrap_record = b""

    @property
    def missing(self) -> dict[str, str]:
        """Addresses that keep this node from having a cluster, and why."""
        return self._bootstrap.missing if self._bootstrap else {}

    async def join(self, identity: LocalIdentity) -> Node:
        """Return the opened node. `identity` has no UUID yet. Raises `Refused` or `UsageError`."""
        try:
            node = self._open_core()
        except NotFormed:
            # A new directory stores these random bytes as its UUID, and any other keeps the UUID
            # that it has. The UUID of a restored directory has a prefix that says so.
            uuid = claim(self._settings.directory, self._random.randbytes(16))
            if uuid.startswith(RESTORED):
                await self._form(replace(identity, uuid=uuid), (identity.peer,))
                return await self.join(identity)
            if part := RestorePart.of_directory(uuid):
                await self._form_with_parts(replace(identity, uuid=uuid), part)
                return await self.join(identity)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._discovery.listen)
                await self._find_cluster(replace(identity, uuid=uuid))
                nursery.cancel_scope.cancel()
            node = self._open_core()
        else:
            await self._check_cluster(node, identity)
        self._bootstrap = None
        self._bootstrap_record = node.bootstrap_record
        return node

    def answer(self, message: Message) -> Message:
        """Respond to a formation message. Raises `MalformedMessage` for any other."""
        if isinstance(self._bootstrap, Formation):
            return self._bootstrap.answer(message)
        form = messages.decode(self._bootstrap_record) if self._bootstrap_record else None
        if isinstance(form, Form):
            return answer_as_member(form, message)
        if isinstance(message, Probe) and self._bootstrap is not None:
            return Refusal("NOT_READY", "waits to join a cluster, and does not form one")
        # Until the directory is open there is no record, and the sender retries.
        raise MalformedMessage(f"unexpected {type(message).__name__} before this node is open")

    async def _find_cluster(self, identity: LocalIdentity) -> None:
        if await self._may_form(identity):
            with suppress(NotAMember):
                await self._form(identity, self._settings.join or (identity.peer,))
                return
        await self._join(identity)

    async def _may_form(self, identity: LocalIdentity) -> bool:
        settings = self._settings
        if not settings.join:
            return not settings.discovery
        if settings.replaces or identity.peer not in settings.join:
            return False
        # A first node that has lost its disk must not form a second cluster while its original one
        # still runs, which would be a split brain.
        return len(settings.join) > 1 or not await has_cluster(
            self._discovery, self._ask, identity.peer
        )

    async def _form_with_parts(self, identity: LocalIdentity, part: RestorePart) -> None:
        addresses = self._settings.join
        what = f"{self._settings.directory} is {part} of a restore"
        if len(addresses) != part.count or identity.peer not in addresses:
            hint = f"Start all parts with the same list. This node's address is {identity.peer}."
            raise UsageError(f"{what}, so --join must name its {part.count} nodes", hint=hint)
        try:
            await self._form(identity, addresses)
        except NotAMember as error:
            hint = "To add this machine there, start it with an empty data directory."
            raise Refused(f"{what}, but {error.message}", hint=hint) from error

    async def _form(self, identity: LocalIdentity, addresses: Sequence[Address]) -> None:
        def accept(form: Form) -> None:
            nodes = NodeList.founding(form)
            number = next(entry.id for entry in nodes.entries if entry.uuid == identity.uuid)
            voters = [entry for entry in nodes.entries if entry.state == NodeState.UP]
            Node.form(
                self._settings.directory,
                cluster_of(form),
                number,
                [(voter.id, voter.name, voter.address) for voter in voters],
                bootstrap_record=messages.encode(form),
                peers=nodes.for_core() if len(voters) < len(nodes.entries) else None,
            )
            logger.info("formed cluster %016x as node %d", cluster_of(form), number)

        members = check_list(addresses)
        self._bootstrap = Formation(identity, members, self._random, accept, self._ask)
        await self._bootstrap.run()

    async def _join(self, identity: LocalIdentity) -> None:
        settings = self._settings
        request = join_request(identity, dict(settings.labels or ()), replaces=settings.replaces)
        if len(settings.join) > 1 and identity.peer not in settings.join:
            logger.info("--join does not name this node, %s, so it forms no cluster", identity.peer)
        self._bootstrap = Joiner(request, self._discovery, self._ask)
        welcome, nodes = await self._bootstrap.run()
        cluster = int.from_bytes(welcome.cluster, "big")
        store_welcome(settings.directory, welcome, nodes)
        logger.info("joined cluster %016x as node %d", cluster, welcome.node)

    async def _check_cluster(self, node: Node, identity: LocalIdentity) -> None:
        """Refuse a directory that has a cluster already, if `--join` clearly leads elsewhere."""
        peers = {entry.address for entry in stored_list(node).live.values() if entry.id != node.id}
        addresses = [
            address
            for address in (await self._discovery.find()).addresses
            if address != identity.peer
        ]
        if any(str(address) in peers for address in addresses):
            return
        answers = await probe_all(self._ask, addresses)
        clusters = {cluster: at for at, cluster in answers.items() if isinstance(cluster, int)}
        hint = "To add this machine there, start it with an empty data directory."
        # This directory lists no other member, so a node elsewhere that answers for the same
        # cluster must be this same node.
        if node.cluster in clusters and not peers:
            where = clusters[node.cluster]
            raise IdentityTaken(
                f"{self._settings.directory} is a copy of the node that runs at {where}", hint=hint
            )
        if clusters and node.cluster not in clusters:
            cluster, where = next(iter(clusters.items()))
            raise Refused(
                f"{self._settings.directory} belongs to cluster {node.cluster:016x}, "
                f"but {where} belongs to cluster {cluster:016x}",
                hint=hint,
            )
