"""The names in PostgreSQL's catalog that PhantomDB claims to know.

Default tests take their lists from here, never from the installed peer. Otherwise a new minor
release of PostgreSQL would fail them on a user's machine.
"""

import tomllib
from pathlib import Path

#: The names, by their kind.
CLAIMED: dict[str, list[str]] = tomllib.loads(
    (Path(__file__).parents[2] / "sql" / "claimed.toml").read_text()
)
