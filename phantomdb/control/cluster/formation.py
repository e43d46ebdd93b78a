"""Forms one cluster from nodes that were started with the same `--join` list.

1. A new node stores a random UUID in its directory, and probes every address of the list.
2. If all respond with the same list and no cluster, the node with the lowest address sends a
   `Form`, whose hash is the cluster's ID. A node accepts only one `Form` in its life, and makes it
   durable before responding.
3. If a node responds with a `Form`, the cluster already exists. The probing node accepts it if it
   lists that node's UUID. Otherwise it has to join: a wiped disk is a new node.
4. Otherwise the node waits, and logs the missing addresses.

One list cannot form two clusters, because each needs a majority and a node accepts only one. Nodes
are numbered in the order of their addresses, or, after a restore to several nodes, by the part that
each holds (`restored.py`).
"""

import hashlib
import logging
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass

import trio

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.base.settings import NODES_MAX
from phantomdb.base.world import Address, Random
from phantomdb.control.cluster import restored
from phantomdb.core import HandshakeFailed, messages
from phantomdb.core.messages import (
    Candidate,
    Form,
    Formed,
    MalformedMessage,
    Message,
    Probe,
    Refusal,
)

logger = logging.getLogger("phantomdb.cluster.formation")

#: The timeout of one probe.
ASK_S = 2.0
#: The interval between rounds of probes.
ROUND_S = 0.25
#: The interval between log lines about missing nodes.
SAY_S = 5.0
#: The cluster sizes that older releases can form. They allow equal node names, so this release does
#: too at those sizes.
_OLDER_SIZES = (1, 3)

#: Sends a message and returns the response. Raises `OSError` or `MalformedMessage`.
type Ask = Callable[[Address, Message], Awaitable[Message]]


class NotAMember(PhantomError, sqlstate="08004"):
    """The cluster of the list was formed without this node."""


@dataclass(frozen=True, slots=True)
class LocalIdentity:
    """The local node's identity and advertised addresses."""

    uuid: bytes
    name: str
    peer: Address
    pg: Address
    admin: Address


def check_list(join: Sequence[Address]) -> tuple[Address, ...]:
    """Return the `--join` list sorted. Raises `UsageError` if it is invalid."""
    members = tuple(sorted(set(join)))
    if len(members) != len(join):
        raise UsageError("--join names an address twice", hint="Name each node once.")
    if len(members) > NODES_MAX:
        raise UsageError(f"--join names {len(members)} nodes; a cluster has at most {NODES_MAX}")
    return members


def hash_of_list(members: Sequence[Address]) -> bytes:
    """Return the hash by which nodes check that they have the same list."""
    return hashlib.sha256("\n".join(str(member) for member in sorted(members)).encode()).digest()


def cluster_of(form: Form) -> int:
    """Return a formation's cluster ID: 64 bits of its hash, never 0."""
    digest = hashlib.sha256(messages.encode(form)).digest()
    return int.from_bytes(digest[:8], "big") or 1


def answer_as_member(form: Form, message: Message) -> Message:
    """Respond to a formation message as a node that has already accepted `form`."""
    if isinstance(message, Probe):
        return form
    if isinstance(message, Form):
        return Formed(cluster_of(message).to_bytes(8, "big"), message == form)
    raise MalformedMessage(f"{type(message).__name__} is not a formation message")


async def try_asking(
    ask: Ask, address: Address, message: Message, *, timeout_s: float = ASK_S
) -> Message | str:
    """Return a node's response, or why there is none."""
    try:
        with trio.fail_after(timeout_s):
            return await ask(address, message)
    except HandshakeFailed as error:
        return f"no handshake: {error}"
    except OSError, trio.TooSlowError:
        return "does not answer"
    except MalformedMessage as error:
        return f"does not speak this protocol ({error})"


class Waiting:
    """Logs what a node is waiting for, at once and then every few seconds."""

    def __init__(self) -> None:
        self._logged_at = -math.inf

    def say(self, missing: Mapping[str, str]) -> None:
        """Log each missing thing with its reason, if that is due."""
        if trio.current_time() - self._logged_at >= SAY_S:
            self._logged_at = trio.current_time()
            for what, why in missing.items():
                logger.info("waiting for %s: %s", what, why)


class Formation:
    """Forms a cluster or finds the existing one, and responds to nodes that do the same."""

    def __init__(
        self,
        own: LocalIdentity,
        members: Sequence[Address],
        random: Random,
        accept: Callable[[Form], None],
        ask: Ask,
    ) -> None:
        self._own = own
        self._members = members
        self._hash = hash_of_list(members)
        self._random = random
        self._accept = accept
        self._ask = ask
        self._form: Form | None = None
        self._formed = trio.Event()
        self._obstacles: dict[Address, str] = {}

    @property
    def missing(self) -> dict[str, str]:
        """Addresses that keep the cluster from being formed, and why."""
        return {str(address): why for address, why in self._obstacles.items() if why}

    def answer(self, message: Message) -> Message:
        """Respond to a `Probe` or `Form`. An accepted `Form` is made durable first."""
        if self._form is not None:
            return answer_as_member(self._form, message)
        if isinstance(message, Probe):
            return self._candidate()
        if isinstance(message, Form):
            return Formed(cluster_of(message).to_bytes(8, "big"), self._try_accept(message))
        raise MalformedMessage(f"unexpected {type(message).__name__} before a cluster is formed")

    def _candidate(self) -> Candidate:
        own = self._own
        return Candidate(
            own.uuid,
            b"",
            self._hash,
            messages.PROTOCOL_MIN,
            messages.PROTOCOL_MAX,
            own.name,
            str(own.peer),
            str(own.pg),
            str(own.admin),
        )

    def _try_accept(self, form: Form) -> bool:
        """Accept a formation that lists this node. Accepting the same one again does nothing."""
        if self._form is not None:
            return self._form == form
        listed = form.listed()
        if form.list_hash != self._hash or all(m.uuid != self._own.uuid for m in listed):
            return False
        # One number and one name for each address of the list, and nothing else.
        numbered = [(m.node, m.peer) for m in listed]
        uuids = {m.peer: m.uuid for m in listed}
        wanted = [(n, str(address)) for n, address in self._numbered(uuids)]
        if numbered != wanted or len({m.uuid for m in listed}) < len(wanted):
            return False
        if restored.misfits(self._own.uuid, uuids):
            return False
        self._accept(form)
        self._form = form
        self._formed.set()
        return True

    def _numbered(self, uuids: Mapping[str, bytes]) -> list[tuple[int, Address]]:
        """Number the addresses of the list. `uuids` has the directory at each."""
        parts = {
            member: restored.number_of(uuids.get(str(member), b"")) for member in self._members
        }
        return list(
            enumerate(sorted(parts, key=lambda address: (parts[address], address)), start=1)
        )

    async def run(self) -> None:
        """Return once this node is formed."""
        waiting = Waiting()
        while self._form is None:
            answers = await self._ask_all()
            await self._decide(answers)
            if self._form is not None:
                return
            waiting.say(self.missing)
            with trio.move_on_after(ROUND_S):
                await self._formed.wait()

    async def _ask_all(self) -> dict[Address, Message]:
        answers: dict[Address, Message] = {self._own.peer: self._candidate()}
        async with trio.open_nursery() as nursery:
            for address in self._members:
                if address != self._own.peer:
                    nursery.start_soon(self._ask_one, address, answers)
        return answers

    async def _ask_one(self, address: Address, answers: dict[Address, Message]) -> None:
        probe = Probe(self._own.uuid, self._hash, messages.PROTOCOL_MIN, messages.PROTOCOL_MAX)
        answer = await self._exchange(address, probe)
        if answer is not None:
            answers[address] = answer

    async def _exchange(self, address: Address, message: Message) -> Message | None:
        answer = await try_asking(self._ask, address, message)
        if isinstance(answer, str):
            self._obstacles[address] = answer
            return None
        return answer

    async def _decide(self, answers: dict[Address, Message]) -> None:
        if self._form is not None:
            return

        # Collect the candidates, unless one of them has formed the cluster already.
        candidates: dict[Address, Candidate] = {}
        for address, answer in answers.items():
            if isinstance(answer, Form):
                if not self._try_accept(answer):
                    raise NotAMember(
                        f"cluster {cluster_of(answer):016x} was formed without this node"
                    )
                return
            if isinstance(answer, Refusal):
                self._obstacles[address] = answer.detail
            elif not isinstance(answer, Candidate):
                self._obstacles[address] = f"answers with {type(answer).__name__}"
            elif answer.list_hash != self._hash:
                self._obstacles[address] = "was given another --join list"
            else:
                self._obstacles[address] = ""
                candidates[address] = answer
        if len(candidates) < len(self._members):
            return

        # All have answered. If they are distinct, the lowest address leads the formation.
        uuids = {address: candidate.uuid for address, candidate in candidates.items()}
        if len(set(uuids.values())) < len(candidates):
            raise UsageError(
                "two addresses of --join are one node, or two nodes share a directory",
                hint="Give each node a directory and an address of its own.",
            )
        names = [candidate.name for candidate in candidates.values()]
        if misfits := restored.misfits(self._own.uuid, uuids):
            self._obstacles |= misfits
        elif len(set(names)) < len(names) and len(names) not in _OLDER_SIZES:
            for address, candidate in candidates.items():
                if names.count(candidate.name) > 1:
                    self._obstacles[address] = f"is not the only {candidate.name}; set --name"
        elif self._own.peer == min(self._members):
            await self._propose(candidates)

    async def _propose(self, candidates: dict[Address, Candidate]) -> None:
        """Propose the formation to all; this node accepts it first, so that it is not lost."""
        members = []
        for number, address in self._numbered(
            {str(at): candidate.uuid for at, candidate in candidates.items()}
        ):
            founder = candidates[address]
            members.append(
                [
                    number,
                    founder.uuid,
                    founder.name,
                    str(address),
                    founder.pg_address,
                    founder.admin_address,
                ]
            )
        form = Form(self._random.randbytes(16), self._hash, members)
        assert self._try_accept(form), "the lowest node is in its own member list"
        async with trio.open_nursery() as nursery:
            for address in candidates:
                if address != self._own.peer:
                    # A node that misses this gets it in response to its next probe.
                    nursery.start_soon(self._exchange, address, form)
