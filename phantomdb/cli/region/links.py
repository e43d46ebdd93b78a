"""`phantomdb region link`, `unlink` and `conflicts`: two clusters that are both written."""

import json
import os
import re
import signal
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import click

from phantomdb.base.errors import Refused
from phantomdb.base.settings import NodeSettings
from phantomdb.base.world import Address
from phantomdb.cli.operate.remote import YES, Remote, remote
from phantomdb.client.admin import Admin
lazy from phantomdb.regions.link import Link
lazy from phantomdb.regions.resolver import load
lazy from phantomdb.regions.setup import remove
lazy from phantomdb.regions.site import Site
lazy from phantomdb.regions.store import list_conflicts

_DATABASE = click.option(
    "--database", default="postgres", show_default=True, help="The database of the tables."
)
_SQL_ADDRESS = click.option(
    "--sql-address",
    type=Address.parse,
    metavar="HOST:PORT",
    help="Use only this address for SQL, and only --address for the rest, as behind a load "
    "balancer.  [default: the addresses of all members]",
)
_OTHER_OPTIONS = (
    click.option(
        "--other-user",
        default="",
        help="Like --user, for the other cluster; the password is PHANTOMDB_OTHER_PASSWORD.",
    ),
    click.option(
        "--other-certs",
        type=click.Path(path_type=Path, file_okay=False),
        help="Like --certs, for the other cluster.",
    ),
    click.option(
        "--other-sql-address",
        type=Address.parse,
        metavar="HOST:PORT",
        help="Like --sql-address, for the other cluster.",
    ),
)


class _Terminated(KeyboardInterrupt):
    """SIGTERM has arrived. Unlike Ctrl-C, it ends the link with code 0."""


def _both_clusters(*, is_required: bool) -> Callable[[Callable[..., None]], Callable[..., None]]:
    other = click.option(
        "--other",
        type=Address.parse,
        required=is_required,
        metavar="HOST:PORT",
        help="The admin address of a node of the other cluster.",
    )

    def decorate(command: Callable[..., None]) -> Callable[..., None]:
        for option in reversed((_DATABASE, _SQL_ADDRESS, other, *_OTHER_OPTIONS)):
            command = option(command)
        return command

    return decorate


def _name(_context: click.Context, _parameter: click.Parameter, text: str) -> str:
    if not NodeSettings.is_name(text):
        raise click.BadParameter("use up to 63 letters, digits, dots, hyphens and underscores")
    return text


def _tables(_context: click.Context, _parameter: click.Parameter, text: str) -> list[str]:
    # A quoted name may contain commas.
    names = [name.strip() for name in re.findall(r'(?:"[^"]*"?|[^,"])+', text) if name.strip()]
    if not names:
        raise click.BadParameter("name at least one table")
    return names


def _sites(api: Remote, options: dict[str, Any]) -> list[Site]:
    """Return the cluster of --address, and that of --other if it is given."""
    if find_spec("psycopg") is None:
        raise Refused("links need psycopg", hint="In a clone, run: pip install '.[client]'")
    context, database = click.get_current_context(), options["database"]
    sites = [context.with_resource(closing(Site(api.admin, database, options["sql_address"])))]
    if options.get("other") is not None:
        # One cluster's credentials are never sent to the other.
        user, password = options["other_user"], os.environ.get("PHANTOMDB_OTHER_PASSWORD", "")
        if user and not password:
            password = click.prompt(f"Password of {user} at --other", hide_input=True, err=True)
        token = "" if user else os.environ.get("PHANTOMDB_OTHER_TOKEN", "").strip()
        certs = options["other_certs"]
        admin = Admin(options["other"], api.admin.timeout_s, user, password, token, certs)
        other = Site(admin, database, options["other_sql_address"])
        sites.append(context.with_resource(closing(other)))
    return sites


@click.command(
    epilog="Example: phantomdb region link shop --address eu1:5434 --other us1:5434 --tables carts"
)
@click.argument("name", callback=_name)
@remote
@click.option(
    "--tables",
    required=True,
    callback=_tables,
    metavar="TABLE,...",
    help="The tables, which must exist in both clusters.",
)
@click.option(
    "--resolver",
    metavar="MODULE:FUNCTION",
    help="A function that merges two versions of a row.  [default: the later write wins]",
)
@click.option(
    "--repair",
    "repairs",
    is_flag=True,
    help="Accept foreign keys and unique indexes. Rows that concurrent writes make orphans or "
    "duplicates are removed in both clusters, and recorded as conflicts.",
)
@click.option(
    "--recopy",
    "recopies",
    is_flag=True,
    help="Merge the tables anew, as after a rewrite. Writes that had not been sent are kept. Rows "
    "that were truncated in only one cluster come back.",
)
@click.option(
    "--prefer",
    type=click.Choice(["this", "other", "later"]),
    help="In a copy, the version to keep where no history decides: that of --address, of --other, "
    "or with the later timestamp.  [default: later in the first copy; --recopy stops and asks]",
)
@_both_clusters(is_required=True)
def link(
    api: Remote,
    name: str,
    tables: list[str],
    resolver: str | None,
    *,
    repairs: bool,
    recopies: bool,
    prefer: str | None,
    **options: object,
) -> None:
    """Copy tables between two clusters, then replicate both ways until stopped.

    The link keeps its position in the clusters, so it resumes when it is run again within a day.
    """
    sites = _sites(api, options)

    def announce(state: str, detail: str) -> None:
        event = {"link": name, "state": state, "detail": detail}
        click.echo(json.dumps(event) if api.as_json else f"{name} is {state}: {detail}")

    def terminate(_signal: int, _frame: object) -> None:
        raise _Terminated

    signal.signal(signal.SIGTERM, terminate)
    # This imports the link, before the resolver's folder can hide modules that it needs.
    make_link = partial(Link, name, sites, tables)
    merge = None if resolver is None else load(resolver)
    with suppress(_Terminated):
        make_link(merge, announce).run(recopies=recopies, prefer=prefer or "", repairs=repairs)


@click.command(epilog="Example: phantomdb region unlink shop --address eu1:5434 --other us1:5434")
@click.argument("name", callback=_name)
@remote
@_both_clusters(is_required=False)
@YES
def unlink(api: Remote, name: str, *, is_sure: bool, **options: object) -> None:
    """End a link for good, and release the old row versions that it retains.

    The tables and the recorded conflicts stay. Omit --other if that cluster is gone.
    """
    sites = _sites(api, options)
    if not is_sure:
        click.confirm(f"Remove {name}? It cannot resume afterwards.", abort=True, err=True)
    remove(name, sites)
    api.done(f"{name} is removed from {' and '.join(str(site) for site in sites)}.")


@click.command(epilog="Example: phantomdb region conflicts --link shop --limit 10")
@remote
@click.option("--link", "name", metavar="NAME", help="Show only the conflicts of this link.")
@click.option(
    "--limit",
    type=click.IntRange(1, 1_000_000),
    default=100,
    show_default=True,
    help="Show only this many of the latest.",
)
@_DATABASE
@_SQL_ADDRESS
def conflicts(api: Remote, name: str | None, limit: int, **options: object) -> None:
    """List the rows that both clusters wrote at once, with both versions.

    They are the rows of phantom_region.conflicts in this cluster.
    """
    [site] = _sites(api, options)
    found = list_conflicts(site.sql, name, limit)
    if api.as_json:
        api.show((), found)
    elif found:
        versions = ("local", "remote", "merged")
        columns = ["id", "detected_at", "link", "table", "key", "kept", *versions, "error"]
        rows = [
            conflict
            | {name: _row_text(conflict[name], conflict["key"]) for name in ("local", "remote")}
            | {"key": _row_text(conflict["key"], {}), "detected_at": conflict["detected_at"][:19]}
            | {"merged": conflict["merged"] and _row_text(conflict["merged"], conflict["key"])}
            for conflict in found
        ]
        api.show([name for name in columns if any(row[name] for row in rows)], rows)
    else:
        api.output.say("No conflicts.")


def _row_text(row: dict[str, str | None] | None, key: dict[str, str]) -> str:
    if row is None:
        return "(deleted)"
    values = (
        f"{name}={'NULL' if value is None else value}"
        for name, value in row.items()
        if name not in key
    )
    text = " ".join(values)
    return text if text.isprintable() else repr(text)
