"""Renders the templates, and holds the static files. Only this module imports Jinja2.

Every value is escaped, and no template marks one as safe.
"""

from collections.abc import Mapping
from datetime import datetime
from functools import cache
from importlib.resources import files

import jinja2
from jinja2.runtime import Context

from phantomdb.server.console import formats
from phantomdb.server.console.sources import MissingFact

#: The static files, with their content types.
STATIC = {
    "console.css": "text/css; charset=utf-8",
    "console.js": "text/javascript; charset=utf-8",
    "icon.svg": "image/svg+xml",
}


@jinja2.pass_context
def _ago(context: Context, moment: str) -> str:
    seconds = (context["now"] - datetime.fromisoformat(moment)).total_seconds()
    return "just now" if seconds < 1 else f"{formats.duration(round(seconds))} ago"


_ENVIRONMENT = jinja2.Environment(
    loader=jinja2.PackageLoader("phantomdb.server.console"),
    autoescape=True,
    undefined=jinja2.StrictUndefined,
    auto_reload=False,
    trim_blocks=True,
    lstrip_blocks=True,
)
_ENVIRONMENT.filters |= {
    "ago": _ago,
    "counted": formats.counted,
    "duration": formats.duration,
    "number": formats.number,
    "size": formats.size,
}
_ENVIRONMENT.tests["missing"] = lambda fact: isinstance(fact, MissingFact)


def render(template: str, values: Mapping[str, object]) -> bytes:
    """Return a page as UTF-8."""
    return _ENVIRONMENT.get_template(f"{template}.html").render(values).encode(errors="replace")


@cache
def static(name: str) -> bytes:
    """Return one of `STATIC`."""
    return (files("phantomdb.server.console") / "static" / name).read_bytes()
