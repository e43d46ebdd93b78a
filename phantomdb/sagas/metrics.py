"""The unfinished sagas of a database, as metrics for Prometheus.

Sagas are rows of the application's database, so a program with a role there exports them.
"""

from collections.abc import Callable, Sequence
from typing import Any

from prometheus_client import CollectorRegistry, generate_latest, start_http_server
from prometheus_client.core import GaugeMetricFamily, Metric

from phantomdb.base.errors import InUse
from phantomdb.base.world import Address

#: Gives a row for each name and state: both, the count, and the longest wait for a worker.
QUERY = """
    SELECT name, state, count(*), extract(epoch FROM now() - min(wake_at))::float8
    FROM phantom_saga.saga WHERE state NOT IN ('done', 'compensated') GROUP BY name, state
"""


class Exporter:
    """Calls `read` for the rows of `QUERY` at each scrape. If that fails, so does the scrape."""

    def __init__(self, read: Callable[[], Sequence[Sequence[Any]]]) -> None:
        self._read = read
        self._registry = CollectorRegistry()
        self._registry.register(self)

    def collect(self) -> list[Metric]:
        """Return the metrics."""
        help_ = "Sagas that are running, compensating or stuck. From `saga metrics`."
        counts = GaugeMetricFamily("phantomdb_sagas", help_, labels=["name", "state"])
        help_ = "The longest wait of a due saga for a worker. From `saga metrics`."
        waits = GaugeMetricFamily("phantomdb_saga_wait_seconds", help_, labels=["name", "state"])
        for name, state, count, wait_s in self._read():
            counts.add_metric([name, state], count)
            if wait_s is not None:
                waits.add_metric([name, state], max(0.0, wait_s))
        return [counts, waits]

    def text(self) -> str:
        """Return the metrics in Prometheus's text format."""
        return generate_latest(self._registry).decode()

    def serve(self, address: Address) -> None:
        """Answer scrapes until interrupted. Raises `InUse` if the address cannot be bound."""
        try:
            _, thread = start_http_server(address.port, address.host, self._registry)
        except OSError as error:
            raise InUse(f"cannot listen on {address}: {error.strerror}") from error
        thread.join()
