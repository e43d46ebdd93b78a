"""ci/parts.sh runs one part alone, another beside the rest, and reports every failure."""

import os
import subprocess
from pathlib import Path

import pytest

SCHEDULER = Path(__file__).parents[2] / "ci" / "parts.sh"
PARTS = ["first", "background", "alone", "last"]


def schedule(folder, run_part, parts=PARTS):
    script = f'set -euo pipefail; source "$0"; run_part() {{ {run_part}; }}; run_schedule "$@"'
    command = ["bash", "-c", script, SCHEDULER, "alone", "background", *parts]
    return subprocess.run(
        command, check=False, cwd=folder, capture_output=True, text=True, timeout=30
    )


def test_the_background_part_starts_after_the_lone_one_and_overlaps_all_others(tmp_path):
    done = schedule(
        tmp_path,
        """wait_for() { timeout 10 bash -c "until [ -e $1 ]; do sleep 0.01; done" || exit; }
        case $1 in
        alone) sleep 0.1; [ ! -e background ] || return 1 ;;
        background) touch background; wait_for last ;;
        *) wait_for background ;;
        esac
        touch "$1"; echo "$1" "$(nice)" """,
    )
    *others, background = done.stdout.splitlines()
    assert others == [f"{part} {os.nice(0)}" for part in ("alone", "first", "last")]
    assert int(background.removeprefix("background ")) >= 10
    assert done.returncode == 0


@pytest.mark.parametrize("failing", PARTS)
def test_a_failed_part_fails_the_run_and_stops_no_other(tmp_path, failing):
    done = schedule(tmp_path, f'echo "$1"; [ "$1" != {failing} ]')
    assert (done.returncode, sorted(done.stdout.split())) == (1, sorted(PARTS))


@pytest.mark.parametrize("part", PARTS)
@pytest.mark.parametrize("status", [0, 1])
def test_a_single_part_runs_in_the_foreground(tmp_path, part, status):
    done = schedule(tmp_path, f'echo "$1" "$(nice)"; return {status}', [part])
    assert (done.returncode, done.stdout) == (status, f"{part} {os.nice(0)}\n")
    assert list(tmp_path.iterdir()) == []
