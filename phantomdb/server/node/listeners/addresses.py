"""The addresses that a node may listen on, and those that it advertises.

Others cannot dial a wildcard address (`0.0.0.0`, `[::]`). In its place the node advertises the
`--advertise-..` option, or else the host of its own `--join` entry, or else its host name.
"""

from collections.abc import Callable, Sequence
from ipaddress import ip_address

from phantomdb.base.errors import UsageError
from phantomdb.base.settings import NodeSettings
from phantomdb.base.world import Address, is_loopback


def is_any(host: str) -> bool:
    """Whether a host is a wildcard address."""
    try:
        return ip_address(host).is_unspecified
    except ValueError:
        return False


def check_reachable(settings: NodeSettings) -> None:
    """Raise `UsageError` for a non-loopback address without `--certs` or `--insecure`."""
    if settings.is_insecure:
        return
    optional = filter(None, (settings.listen_pg_read, settings.listen_resp, settings.listen_search))
    for address in (*settings.listen_pg, *optional, *settings.listen_peer, settings.listen_admin):
        if not is_loopback(address.host) and settings.certs is None:
            raise UsageError(
                f"{address} is not a loopback address",
                hint="Remote access needs --certs (see `phantomdb cert`), or --insecure.",
            )


def advertised(
    bound: Address,
    option: Address | None,
    join: Sequence[Address],
    is_own: Callable[[str], bool],
    host_name: Callable[[], str],
) -> Address:
    """Return the address to advertise for a listener on `bound`.

    `option` is the `--advertise-..` option. `is_own` tests whether a host is this machine, and
    `host_name` returns this machine's name.
    """
    if option is not None:
        return Address(option.host, option.port or bound.port)
    if not is_any(bound.host):
        return bound
    same_port = [address for address in join if address.port == bound.port]
    for address in (*same_port, *join):
        if is_own(address.host):
            return Address(address.host, bound.port)
    return Address(host_name(), bound.port)
