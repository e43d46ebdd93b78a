"""One attempt at a SQL transaction, which saves round trips by queueing statements."""

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from enum import Enum

from phantomdb.base.budget import check_time
from phantomdb.base.errors import PhantomError, UnknownOutcome
from phantomdb.base.retries import CANCELLED, CONNECTION_FAILED, INTERNAL_ERROR, SESSION_ENDED
from phantomdb.base.sql_templates import Parameter, Statement
from phantomdb.core.sql import Result, SqlSession

#: Queued statements are sent once they have this many parameters, or about this many bytes.
_QUEUED_PARAMETERS_MAX = 2_048
_QUEUED_BYTES_MAX = 8 << 20
#: SQLSTATE classes that blame one statement: data, constraints, names and rights, and limits.
_OWN_FAULTS = ("0A", "22", "23", "42", "54")
#: Errors that leave a COMMIT's outcome open.
_INTERRUPTIONS = CONNECTION_FAILED | CANCELLED | SESSION_ENDED | INTERNAL_ERROR
#: Begins the message of the one error 40003 whose outcome is known.
_RESULT_LOST = "the statement has committed, but"


class Access(Enum):
    """How a transaction isolates itself. The value is its first statement."""

    # Lanes are found by their access, and `Enum` hashes in Python.
    __hash__ = object.__hash__

    #: Each statement is a snapshot of its own.
    READ = ""
    SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ"
    #: Each key is locked before it is read.
    WRITE = "BEGIN ISOLATION LEVEL READ COMMITTED"
    #: The same, and reads of bound tables are validated at the commit.
    SERIALIZABLE = "BEGIN ISOLATION LEVEL SERIALIZABLE"
    #: One conditional write or check of a remembered row. Any other statement needs a `Restart`.
    OPTIMISTIC = None


_WRITING = (Access.WRITE, Access.SERIALIZABLE, Access.OPTIMISTIC)


class Restart(Exception):
    """The transaction needs stronger isolation, and must run again."""

    def __init__(self, access: Access) -> None:
        super().__init__(access)
        self.access = access


class OutdatedRow(Restart):
    """The row of an optimistic transaction is no longer the stored one."""


def is_own_fault(error: PhantomError) -> bool:
    """Whether an error is due to one statement, and not to the cluster or to concurrency."""
    return error.sqlstate.startswith(_OWN_FAULTS)


class Transaction:
    """The statements of one attempt."""

    def __init__(self, session: SqlSession, access: Access) -> None:
        self._session = session
        self.access = access
        self.writes = access in _WRITING
        self._is_optimistic = access is Access.OPTIMISTIC
        #: Whether anything other than a lock was written.
        self.has_changes = False
        #: Runs of effects outside the database. They are dropped if the attempt fails.
        self.on_commit: list[Iterable[Callable[[], object]]] = []
        self._queued: list[Statement] = [(access.value, ())] if access.value else []
        self._queued_parameters = 0
        self._queued_bytes = 0

    @property
    def role(self) -> str:
        """The role that the statements run as."""
        return self._session.role

    def require_locks(self) -> None:
        """Restart an optimistic transaction."""
        if self._is_optimistic:
            raise Restart(Access.WRITE)

    def take_queued(self) -> list[Statement]:
        """Remove and return the queued statements."""
        queued, self._queued = self._queued, []
        self._queued_parameters = self._queued_bytes = 0
        return queued

    async def run(self, statements: Sequence[Statement]) -> list[Result]:
        """Run the queued statements and then these. Return the results of these."""
        self.require_locks()
        check_time()
        queued = self.take_queued()
        results = await self._session.execute_many([*queued, *statements])
        return results[len(queued) :]

    async def query(self, text: str, *parameters: Parameter) -> Result:
        """Run the queued statements and then this one."""
        [result] = await self.run([(text, parameters)])
        return result

    async def write(self, text: str, parameters: Sequence[Parameter], size_bytes: int = 0) -> None:
        """Queue a write whose result is not needed."""
        assert self.writes, "only a command that is flagged as a write may write"
        self.require_locks()
        if (
            self._queued_parameters > _QUEUED_PARAMETERS_MAX
            or self._queued_bytes > _QUEUED_BYTES_MAX
        ):
            await self.run([])
        self.has_changes = True
        self._queued.append((text, parameters))
        self._queued_parameters += len(parameters)
        self._queued_bytes += size_bytes

    @asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        """Undo the block's statements if it fails by its own fault, and keep the transaction."""
        if self.access is Access.READ:
            yield
            return
        if any(parameters for _, parameters in self._queued):
            await self.run([])
        self._queued.append(("SAVEPOINT command", ()))
        release = ("RELEASE command", ())
        try:
            yield
        except Exception as error:
            if not isinstance(error, PhantomError) or is_own_fault(error):
                self._queued += [("ROLLBACK TO command", ()), release]
            raise
        self._queued.append(release)

    async def commit(self) -> None:
        """Commit. Raises `UnknownOutcome` unless an error proves that nothing was written."""
        await self._end_with([*self.take_queued(), ("COMMIT", ())])

    async def commit_if(self, statement: Statement) -> Result | None:
        """Commit by a conditional write of one row, or else restart. Errors are as in `commit`.

        Returns `None` if the write has committed, but its leader was lost with the result.
        """
        try:
            [result] = await self._end_with([statement])
        except UnknownOutcome as error:
            if not error.message.startswith(_RESULT_LOST):
                raise
            return None  # The condition held: a statement that writes no row commits nothing.
        if not result.count:
            raise OutdatedRow(Access.WRITE)
        return result

    async def confirm(self, statement: Statement, rows: list[list[int]]) -> None:
        """End an optimistic transaction without a write if a query has some rows, or restart."""
        [result] = await self._session.execute_many([statement])
        if result.rows != rows:
            raise OutdatedRow(Access.WRITE)

    async def _end_with(self, statements: list[Statement]) -> list[Result]:
        try:
            return await self._session.execute_many(statements)
        except PhantomError as error:
            if error.sqlstate in _INTERRUPTIONS:
                raise UnknownOutcome(error.message) from error
            raise

    async def roll_back(self) -> None:
        """End the transaction, if one is open."""
        self._queued.clear()
        if self._session.in_transaction and not self._session.is_closed:
            await self._session.execute("ROLLBACK")
