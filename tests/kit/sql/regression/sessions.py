"""A session that runs regression statements, and the comparable form of their results."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from kit.clients.frontend import Answer, Frontend, Row, message, query


@dataclass(frozen=True)
class Result:
    sqlstate: str
    tags: list[str]
    #: Sorted, because the order of a scan counts as no difference.
    rows: list[Row]
    error: str = field(default="", compare=False)

    def beside(self, other: Result) -> str:
        """Describe the part that another result lacks."""
        if self.sqlstate:
            return f"{self.sqlstate} {self.error}"
        own = sorted(map(repr, set(self.rows) - set(other.rows)))
        return f"{' '.join(self.tags)} {' '.join(own)}"[:600]


class Session:
    def __init__(self, port: int) -> None:
        self._port = port
        #: The transaction status of the last ReadyForQuery.
        self.status = "I"
        self._frontend: Frontend | None = None

    def close(self) -> None:
        if self._frontend:
            self._frontend.socket.close()
        self._frontend = None
        self.status = "I"

    def run(self, sql: str, data: bytes = b"") -> Result:
        if not self._frontend:
            self._frontend = Frontend.connect(
                self._port, TimeZone="America/Los_Angeles", statement_timeout="40s"
            )
        self._frontend.send(query(sql))
        answer = Answer()
        while not answer.status:
            kind, body = self._frontend.receive()
            answer.take(kind, body.decode(errors="replace").encode() if kind in "EN" else body)
            if kind == "G":
                self._frontend.send(message(b"d", data), message(b"c"))
            elif kind == "d":
                answer.rows.append((body,))
            elif kind == "E" and answer.errors[-1]["S"] == "FATAL":
                self.close()
                break
        self.status = answer.status or "I"
        if answer.errors:
            return Result(answer.sqlstate, [], [], answer.errors[0]["M"])
        return Result("", answer.tags, sorted(answer.rows, key=repr))

    @contextmanager
    def undone(self) -> Iterator[None]:
        """Roll back the statements that run inside, and keep any open transaction."""
        is_in_block = self.status != "I"
        self.run("SAVEPOINT trial" if is_in_block else "BEGIN")
        yield
        self.run("ROLLBACK TO trial; RELEASE trial" if is_in_block else "ROLLBACK")
