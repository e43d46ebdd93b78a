"""MLflow's SQL store runs its migrations and logs a run. Takes the URL of an empty database."""

import sys
from tempfile import TemporaryDirectory

from mlflow import MlflowClient

client = MlflowClient(sys.argv[1].replace("postgresql:", "postgresql+psycopg2:"))
with TemporaryDirectory() as artifacts:
    experiment = client.create_experiment("delays", artifacts, {"team": "ops"})
    for depth in (2, 4):
        run = client.create_run(experiment, run_name=f"depth {depth}").info.run_id
        client.log_param(run, "depth", depth)
        client.set_tag(run, "stage", "trial")
        for step in range(3):
            client.log_metric(run, "error", 1 / (depth + step), step=step)
        client.set_terminated(run)

[best] = client.search_runs([experiment], "metrics.error < 0.2", order_by=["metrics.error"])
assert (best.info.run_name, best.info.status) == ("depth 4", "FINISHED")
assert (best.data.params, best.data.tags["stage"]) == ({"depth": "4"}, "trial")
history = client.get_metric_history(best.info.run_id, "error")
assert sorted((it.step, it.value) for it in history) == [(0, 1 / 4), (1, 1 / 5), (2, 1 / 6)]
