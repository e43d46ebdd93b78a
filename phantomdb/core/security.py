"""A node's security policy for connections, and its TLS certificates."""

from dataclasses import dataclass, field

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.errors import UsageError


@dataclass(frozen=True, slots=True)
class Files:
    """Contents of a node's files, as PEM."""

    certificate: bytes
    key: bytes
    authority: bytes


@dataclass(frozen=True, slots=True)
class Certified:
    """The node name, cluster and expiry (Unix time) in the node's own certificate."""

    name: str
    cluster: str
    ends_s: int


@dataclass(frozen=True, slots=True)
class KnownRole:
    """The catalog's entry for a role name; `oid` is 0 unless the role exists and may log in."""

    oid: int
    verifier: str = field(repr=False)
    is_superuser: bool
    #: The roles whose privileges this role has, including itself.
    acts_for: list[str]
    #: Whether some table has row security, and the role may not bypass it.
    is_restricted: bool = False

    def has_password(self, password: str) -> bool:
        """Return whether the password matches. The check takes as long for an unknown role."""
        return _core.is_password(self.verifier, password)


class BadCertificates(UsageError):
    """Files that are damaged, do not belong together, or would be refused by other nodes."""


class Security:
    """The authentication and encryption required of connections."""

    def __init__(self, files: Files | None, *, is_insecure: bool, distrusts_loopback: bool) -> None:
        """Raises `BadCertificates` with the core's message if the files are unusable."""
        read = (files.certificate, files.key, files.authority) if files else None
        try:
            self.core = _core.Security(
                files=read, is_insecure=is_insecure, distrusts_loopback=distrusts_loopback
            )
        except _core.CoreError as error:
            raise BadCertificates(error.args[1]) from error

    @property
    def own(self) -> Certified | None:
        """The node's own certificate, if there is one."""
        own = self.core.own()
        return Certified(*own) if own else None

    @property
    def left_s(self) -> float:
        """Seconds until the node's own certificate expires; infinite without a certificate."""
        left_s = self.core.left_s()
        return float("inf") if left_s is None else left_s
