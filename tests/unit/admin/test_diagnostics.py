"""The recent log keeps no text that may come from a user."""

import logging
import subprocess
import sys

from phantomdb.server.admin.recent_log import RecentLog


def test_a_line_keeps_only_its_template_its_numbers_and_its_stack():
    log = RecentLog()
    try:
        int("zebra")
    except ValueError as error:
        failure = ValueError, error, error.__traceback__
        values = "zebra", [7, b"zebra"], error
    log.handle(logging.LogRecord("phantomdb.node", 40, "", 0, "%s in %s: %s", values, failure))
    log.handle(logging.LogRecord("library", 40, "", 0, "zebra", (), None))
    own = log.lines[0]
    assert (own["values"], own["exception"]) == (["?", [7, "?"], "?"], "ValueError")
    assert own["stack"][0].startswith("test_diagnostics.py:")
    assert "zebra" not in str(log.lines)


def test_the_command_line_installs_it_without_loading_the_node():
    script = "import sys, phantomdb.cli.start; print(*sys.modules)"
    command = [sys.executable, "-P", "-c", script]
    loaded = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout
    assert "phantomdb.server.admin.recent_log" in loaded
    assert "phantomdb.control" not in loaded
