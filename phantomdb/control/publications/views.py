"""Slots as views and metrics show them. Pure.

Each row begins with the name of its view. `rust_core/sql/catalog/src/objects/system/relations.txt`
has the columns.
"""

from collections.abc import Iterator

from phantomdb.control.publications.journal import Head
from phantomdb.control.publications.slots import Slot
from phantomdb.core.changes import seconds
from phantomdb.logical.pgoutput import format_lsn

_SENDER_COLUMNS = """
    pid usesysid usename application_name client_addr client_hostname client_port backend_start
    backend_xmin state sent_lsn write_lsn flush_lsn replay_lsn write_lag flush_lag replay_lag
    sync_priority sync_state reply_time
"""


def room_bytes(slot: Slot, head: Head, limit_bytes: int | None) -> int | None:
    """Return how much the journal can grow before a slot is lost, if there is such a limit."""
    if limit_bytes is None or slot.loss or not slot.restart_lsn:
        return None
    return limit_bytes - max(0, head.end_lsn - slot.restart_lsn)


def view_rows(slot: Slot, head: Head, limit_bytes: int | None, now: int) -> Iterator[list[object]]:
    """Yield a slot's rows."""
    is_active = slot.is_active(now)
    confirmed = format_lsn(slot.confirmed_lsn) if slot.confirmed_lsn else None
    columns = {
        "slot_name": slot.name,
        "plugin": "pgoutput",
        "slot_type": "logical",
        "datoid": slot.database,
        "database": slot.database_name,
        "temporary": slot.is_temporary,
        "active": is_active,
        "active_pid": slot.pid if is_active else None,
        "xmin": None,
        "catalog_xmin": None,
        "restart_lsn": format_lsn(slot.restart_lsn) if confirmed and not slot.loss else None,
        "confirmed_flush_lsn": confirmed,
        "wal_status": "lost" if slot.loss else "reserved",
        "safe_wal_size": room_bytes(slot, head, limit_bytes),
        "two_phase": False,
    }
    yield ["pg_replication_slots", *columns.values()]

    spilled_and_streamed = [0] * 6
    totals = [slot.sent_transactions, slot.sent_bytes]
    yield ["pg_stat_replication_slots", slot.name, *spilled_and_streamed, *totals, None]

    if is_active and slot.sender:
        sender_columns = {**slot.sender, "pid": slot.pid, "sync_priority": 0, "sync_state": "async"}
        sender_columns |= dict.fromkeys(("write_lsn", "flush_lsn", "replay_lsn"), confirmed)
        yield ["pg_stat_replication", *map(sender_columns.get, _SENDER_COLUMNS.split())]


def summary(slot: Slot, head: Head, limit_bytes: int | None, now: int) -> dict[str, object]:
    """Return a slot's status for monitoring."""
    is_read = slot.confirmed_lsn and not slot.loss
    return {
        "name": slot.name,
        "database": slot.database_name,
        "state": "lost" if slot.loss else "active" if slot.is_active(now) else "inactive",
        "loss": slot.loss,
        "lag_bytes": max(0, head.end_lsn - slot.confirmed_lsn) if is_read else None,
        "room_bytes": room_bytes(slot, head, limit_bytes),
        "decoding_lag_s": max(0.0, seconds(now, head.mark)) if is_read and head.mark else None,
    }
