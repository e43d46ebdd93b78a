"""The stub matches the extension: type checkers read the stub, but Python runs the extension."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_the_stub_says_what_the_extension_has() -> None:
    # Without `-P` the source tree would be imported, which has no extension.
    command = [sys.executable, "-P", "-m", "mypy.stubtest", "phantomdb._core"]
    checked = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, check=False, timeout=200
    )
    assert checked.returncode == 0, f"is the build as new as its sources?\n{checked.stdout}"
