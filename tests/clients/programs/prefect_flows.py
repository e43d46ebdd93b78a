"""Prefect's server runs its migrations, records a flow with its tasks, and schedules a deployment.

Takes the URL of an empty database.
"""

import os
import sys
from datetime import UTC, datetime, timedelta
from tempfile import TemporaryDirectory

from web_server import free_port, send, serving, wait_for

PORT = free_port()
URL = sys.argv[1].replace("postgresql:", "postgresql+asyncpg:").partition("?")[0]
SETTINGS = {
    "PREFECT_API_URL": f"http://127.0.0.1:{PORT}/api",
    "PREFECT_SERVER_DATABASE_CONNECTION_URL": URL,
    "PREFECT_SERVER_ANALYTICS_ENABLED": "false",
    "PREFECT_CLOUD_ENABLE_ORCHESTRATION_TELEMETRY": "false",
    "PREFECT_TELEMETRY_ENABLE_RESOURCE_METRICS": "false",
    "PREFECT_SERVER_UI_ENABLED": "false",
    "PREFECT_LOGGING_HANDLERS_CONSOLE_LEVEL": "WARNING",
}


def post(path, **body):
    return send(PORT, "POST", f"/api{path}", body)


def run_flow():
    # Prefect reads its settings when it is imported.
    import prefect  # noqa: PLC0415

    @prefect.task(retries=1, tags=["math"])
    def square(n):
        if n == 2 and prefect.runtime.task_run.run_count == 1:
            raise ConnectionError("the first attempt fails")
        return n * n

    @prefect.flow(name="sum-of-squares")
    def total(count):
        prefect.get_run_logger().info("adding %d squares", count)
        return sum(square(n) for n in range(count))

    post("/concurrency_limits/", tag="math", concurrency_limit=2)
    with prefect.tags("nightly"):
        assert total(4) == 14


def check_records():
    """Return the flow's id. Tasks, logs and events are stored in the background."""
    filters = {"flows": {"name": {"like_": "SQUARE"}}, "flow_runs": {"tags": {"all_": ["nightly"]}}}
    [run] = post("/flow_runs/filter", **filters)
    assert (run["state_type"], run["parameters"]) == ("COMPLETED", {"count": 4})
    completed = {"state": {"type": {"any_": ["COMPLETED"]}}}
    wait_for(lambda: post("/task_runs/count", task_runs=completed) == 4)
    assert sorted(it["run_count"] for it in post("/task_runs/filter")) == [1, 1, 1, 2]
    assert len(send(PORT, "GET", f"/api/flow_runs/{run['id']}/graph-v2")["nodes"]) == 4
    wait_for(lambda: "adding 4 squares" in [it["message"] for it in post("/logs/filter")])
    ended = {"event": {"prefix": ["prefect.flow-run.Completed"]}}
    assert wait_for(lambda: post("/events/filter", filter=ended)["total"]) == 1
    now = datetime.now(UTC)
    history = post(
        "/flow_runs/history",
        history_start=(now - timedelta(hours=2)).isoformat(),
        history_end=now.isoformat(),
        history_interval_seconds=3_600,
    )
    assert [[it["count_runs"] for it in hour["states"]] for hour in history] == [[], [1]]
    return run["flow_id"]


def schedule(flow):
    post("/work_pools/", name="pool", type="process")
    hourly = [{"schedule": {"interval": 3_600}, "active": True}]
    made = post(
        "/deployments/", name="hourly", flow_id=flow, work_pool_name="pool", schedules=hourly
    )
    due = wait_for(lambda: post("/work_pools/pool/get_scheduled_flow_runs"))
    assert {it["flow_run"]["deployment_id"] for it in due} == {made["id"]}


with TemporaryDirectory() as home:
    os.environ.update(SETTINGS, PREFECT_HOME=home)
    with serving(PORT, "prefect", "server", "start", "--host", "127.0.0.1", "--port", str(PORT)):
        run_flow()
        schedule(check_records())
