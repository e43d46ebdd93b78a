"""The Grafana dashboard's queries are valid, and alerts fire when they should."""

import json
import re
import subprocess
import sys
from itertools import combinations
from pathlib import Path

import yaml

DOCS = Path(__file__).parents[2] / "docs"
PROMTOOL = Path(sys.executable).with_name("promtool")
PANELS = json.loads((DOCS / "operate" / "grafana.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel.get("targets", [])]
#: A series with one value a minute, the alert that fires after 20 minutes, and a healthy series.
ALERTS = [
    ("phantomdb_prepared_parts", "2+0x20", "PhantomDBCommitsUnresolved", "2+1x20"),
    (
        'phantomdb_prepared_transaction_age_seconds{gid="a"}',
        "5+60x20",
        "PhantomDBPreparedTransactionOld",
        "_x18 5 65",
    ),
    ("phantomdb_search_partial_results_total", "0+1x20", "PhantomDBSearchPartial", "7+0x20"),
    ("phantomdb_peer_link_impaired", "1+0x20", "PhantomDBPeerLinkImpaired", "0+0x19 1"),
    ("phantomdb_write_throttled_seconds_total", "0+30x20", "PhantomDBWritesThrottled", "0+1x20"),
    ("phantomdb_level0_sublevels", "22+0x20", "PhantomDBCompactionBehind", "12+0x19 22"),
    ("phantomdb_apply_throttled_seconds_total", "0+30x20", "PhantomDBApplyThrottled", "0+1x20"),
    ("phantomdb_compaction_debt_bytes", "3e10+0x20", "PhantomDBCompactionDebt", "1e9+0x19 3e10"),
    ("phantomdb_read_amplification", "22+0x20", "PhantomDBReadAmplification", "9+0x19 22"),
    ("phantomdb_table_bytes_written_total", "0+2e10x20", "PhantomDBWriteAmplification", "0+1e6x20"),
    ("phantomdb_damaged_files_found_total", "0+0x9 1+0x10", "PhantomDBDamageFound", "0+0x20"),
    ("phantomdb_unrepaired_damage", "1+0x20", "PhantomDBDamageUnrepaired", "0+0x19 1"),
    ("phantomdb_background_errors_total", "0+1x20", "PhantomDBBackgroundErrors", "3+0x20"),
    ("phantomdb_resp_full", "1+0x20", "PhantomDBCacheFull", "0+0x19 1"),
    ("phantomdb_sql_memory_refused_total", "0+1x20", "PhantomDBSqlMemory", "0+0x8 1+0x11"),
    ("phantomdb_contained_panics_total", "0+0x9 1+0x10", "PhantomDBInternalErrors", "3+0x20"),
    ("phantomdb_usage_cpu_ratio", "0.95+0x20", "PhantomDBBusy", "0.5+0x20"),
    ("phantomdb_scaling_paused_policies", "1+0x20", "PhantomDBScalingPaused", "0+0x20"),
    ("phantomdb_hold_age_seconds", "3000+60x20", "PhantomDBChangesUnread", "15+0x20"),
    ('phantomdb_backup_age_seconds{kind="full"}', "Inf " * 21, "PhantomDBBackupOld", "86400+60x20"),
    (
        'phantomdb_backup_age_seconds{kind="changes"}',
        "0+120x20",
        "PhantomDBBackupNotFollowed",
        "70+0x20",
    ),
    ('phantomdb_region_link_state{state="paused"}', "1+0x20", "PhantomDBLinkDown", "_x18 1 1"),
    ("phantomdb_region_link_lag_seconds", "0+60x20", "PhantomDBLinkLag", "1+0x20"),
    (
        'phantomdb_subscription_state{state="paused"}',
        "1+0x20",
        "PhantomDBSubscriptionDown",
        "_x18 1 1",
    ),
    ("phantomdb_subscription_lag_bytes", "0+1e9x20", "PhantomDBSubscriptionLag", "1e6+0x20"),
    ('phantomdb_slot_state{state="lost"}', "1+0x20", "PhantomDBSlotLost", "_x18 1 1"),
    ("phantomdb_slot_lag_bytes", "0+1e9x20", "PhantomDBSlotLag", "1e6+0x20"),
    ("phantomdb_slot_decoding_lag_seconds", "0+60x20", "PhantomDBDecodingLag", "5+0x20"),
    ("phantomdb_withheld_series", "4+0x20", "PhantomDBSeriesWithheld", "0+0x19 4"),
    ("phantomdb_certificate_left_seconds", "600-60x20", "PhantomDBCertificateExpires", "3e6+0x20"),
    ('phantomdb_sagas{state="stuck"}', "1+0x20", "PhantomDBSagasStuck", "_x20 1"),
    ("phantomdb_saga_wait_seconds", "0+60x20", "PhantomDBSagasWait", "2+0x20"),
    ('up{job="phantomdb-sagas"}', "0+0x20", "PhantomDBSagasUnwatched", "1+0x20"),
]


def promtool(command, file, content):
    file.write_text(json.dumps(content))  # JSON is YAML.
    done = subprocess.run([PROMTOOL, *command, file], check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_queries_are_valid(tmp_path):
    rules = [
        {"record": f"query{at}", "expr": query.replace("$__rate_interval", "1m")}
        for at, query in enumerate(QUERIES)
    ]
    promtool(["check", "rules"], tmp_path / "rules", {"groups": [{"name": "a", "rules": rules}]})


def test_the_queries_name_metrics_that_exist():
    reference = (DOCS / "reference" / "metrics.md").read_text()
    names = {it.removesuffix("_bucket") for it in re.findall(r"phantomdb_\w+", " ".join(QUERIES))}
    assert len(names) > 20
    assert not [name for name in names if f"| `{name}` |" not in reference]


def test_no_panels_overlap():
    def cells(box):
        return {(box["x"] + x, box["y"] + y) for x in range(box["w"]) for y in range(box["h"])}

    assert not any(a & b for a, b in combinations([cells(it["gridPos"]) for it in PANELS], 2))


def test_alerts_fire_on_trouble_and_not_otherwise(tmp_path):
    def case(metric, values, alert, *, fires):
        firing = f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})'
        expected = [{"labels": "{}", "value": 1}] * fires
        series = metric if "{" in metric else f'{metric}{{job="phantomdb"}}'
        return {
            "interval": "1m",
            "input_series": [{"series": series, "values": values.strip()}],
            "promql_expr_test": [{"expr": firing, "eval_time": "20m", "exp_samples": expected}],
        }

    tests = [case(metric, bad, alert, fires=True) for metric, bad, alert, _ in ALERTS]
    tests += [case(metric, good, alert, fires=False) for metric, _, alert, good in ALERTS]
    content = {"rule_files": [str(DOCS / "operate" / "alerts.yml")], "tests": tests}
    promtool(["test", "rules"], tmp_path / "tests", content)


def test_the_scrape_configuration_is_valid(tmp_path):
    content = yaml.safe_load((DOCS / "operate/deploy/prometheus/prometheus.yml").read_text())
    promtool(["check", "config", "--syntax-only"], tmp_path / "prometheus.yml", content)
