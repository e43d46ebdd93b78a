"""Takes commands and statements out of the runbooks, so that tests run them as they are written."""

import re
import shlex
from pathlib import Path

RUNBOOKS = Path(__file__).parents[3] / "docs/operate/runbooks.md"


def quoted_in(title: str, beginning: str) -> str:
    """Return a runbook's first code span with this prefix. A final backtick ends the span."""
    section = RUNBOOKS.read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]
    spans = re.findall(r"`([^`]+)`", " ".join(section.split()))
    found = [it for it in spans if f"{it}`".startswith(beginning)]
    assert found, f"the runbook {title!r} has no `{beginning}`"
    return found[0]


def command_of(title: str, beginning: str, *, address=None, **places) -> list[str]:
    """Return the words after `phantomdb` of a runbook's command, with its placeholders filled."""
    words = shlex.split(quoted_in(title, f"phantomdb {beginning}"))[1:]
    filled = [places.get(word, word) for word in words]
    filled = [str(it) for word in filled for it in (word if isinstance(word, list) else [word])]
    return filled + (["--address", str(address)] if address else [])
