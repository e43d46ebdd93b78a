"""The error of a body that does not compile."""

from phantomdb.base.errors import PhantomError

SYNTAX = "42601"
MISMATCH = "42804"
UNDEFINED = "42704"
UNSUPPORTED = "0A000"
TOO_LARGE = "54000"


class CompileError(PhantomError):
    """An error in a body, with the SQLSTATE that PostgreSQL gives it.

    `offset` counts the characters of the body before the error. `compile_body` derives `context`
    from it, which is the text of PostgreSQL's CONTEXT field.
    """

    def __init__(self, sqlstate: str, message: str, offset: int, *, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.sqlstate = sqlstate  # type: ignore[misc]
        self.offset = offset
        self.context = ""
