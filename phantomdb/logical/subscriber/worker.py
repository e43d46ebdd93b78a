"""Runs one subscription. Every attempt starts from the stored position, with new connections."""

import threading
import time
from collections.abc import Mapping
from typing import NoReturn

from phantomdb.base.errors import PhantomError
from phantomdb.logical.jobs import Failure, Progress, Subscription
from phantomdb.logical.subscriber import source
from phantomdb.logical.subscriber.apply import Applier, GroupFailed
from phantomdb.logical.subscriber.conflicts import ApplyError, is_transient
from phantomdb.logical.subscriber.connection import Connection
from phantomdb.logical.subscriber.copying import copy_tables
from phantomdb.logical.subscriber.position import Position
from phantomdb.logical.subscriber.stream import HEARTBEAT_S, Stream, repeating

#: The pause before another attempt doubles within these bounds, until the position moves.
_RETRY_S_MIN, _RETRY_S_MAX = 0.1, 5.0
#: The interval at which the end of the source's log is read.
_LAG_S = 1.0


class Worker:
    """Copies and applies until an error needs a person."""

    def __init__(
        self, subscription: Subscription, login: Mapping[str, str], progress: Progress
    ) -> None:
        """`login` has libpq's options for the local database. Another thread reports `progress`."""
        self._subscription = subscription
        self._login = login
        self._progress = progress
        self._suspects = range(0)

    def run(self) -> Failure:
        """Return the reason to pause."""
        threading.Thread(target=self._measure_lag, daemon=True).start()
        progress = self._progress
        pause_s = 0.0
        while True:
            applied_lsn = progress.applied_lsn
            try:
                return self._attempt()
            except GroupFailed as failed:
                self._suspects = failed.suspects
            except PhantomError as error:
                if not is_transient(error):
                    return Failure(error.message, error.sqlstate)
                progress.error = error.message
                progress.state = "retrying"
                progress.copying_table = 0
                has_moved = progress.applied_lsn > applied_lsn
                pause_s = min(max(0 if has_moved else 2 * pause_s, _RETRY_S_MIN), _RETRY_S_MAX)
                time.sleep(pause_s)

    def _attempt(self) -> Failure:
        with Connection.to_node(self._login) as local:
            position = Position(local, self._subscription)
            self._progress.pid = local.pid
            self._progress.applied_lsn = position.lsn
            try:
                self._replicate(local, position)
            except ApplyError as error:
                failure = error.failure
            except PhantomError as error:
                if is_transient(error):
                    raise
                failure = Failure(error.message, error.sqlstate)
        with Connection.to_node(self._login) as local:
            position.check_claim(local)
        return failure

    def _connect(self, *, replicates: bool = False) -> Connection:
        subscription = self._subscription
        return Connection.to_source(subscription.conninfo, subscription.name, replicates=replicates)

    def _check_slot(self, position: Position) -> int:
        with self._connect() as db:
            return source.check_slot(db, self._subscription.slot or "", position.lsn)

    def _replicate(self, local: Connection, position: Position) -> NoReturn:
        subscription = self._subscription
        progress = self._progress
        with self._connect(replicates=True) as sender:
            position.check_source(sender.query("IDENTIFY_SYSTEM")[0][0])
            position.move(max(position.lsn, self._check_slot(position)))
            copy_tables(subscription, local, position, progress)

            stream = Stream(sender, subscription, position.lsn, progress)
            with repeating(stream.send_feedback, HEARTBEAT_S):
                # Until the stream held the slot, another consumer could have advanced it.
                self._check_slot(position)
                progress.applied_lsn = position.lsn
                progress.state = "streaming"
                progress.error = None
                Applier(
                    local,
                    stream,
                    position,
                    progress,
                    skip_lsn=subscription.skip_lsn,
                    suspects=self._suspects,
                ).run()

    def _measure_lag(self) -> None:
        """Follow the end of the source's log. A stream shows only how far it has been sent."""
        while True:
            try:
                with self._connect() as db:
                    while True:
                        self._progress.source_lsn = source.log_end(db)
                        self._progress.lag_error = None
                        time.sleep(_LAG_S)
            except PhantomError as error:
                self._progress.source_lsn = 0
                self._progress.lag_error = error.message
            time.sleep(_RETRY_S_MAX)
