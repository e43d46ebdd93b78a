"""`phantomdb audit`: the audit log of the admin API."""

import json

import click

from phantomdb.cli.operate.remote import Remote, remote


@click.command(epilog="Example: phantomdb audit --limit 100 --json")
@remote
@click.option(
    "--limit", type=click.IntRange(1, 1_000), default=20, show_default=True, help="Rows to show."
)
@click.option("--upto", type=click.IntRange(min=1), metavar="ID", help="The newest row to show.")
def audit(api: Remote, *, limit: int, upto: int | None) -> None:
    """Show the latest rows of the admin API's audit log.

    Fails if the log's hash chain is broken. Needs phantom_admin.
    """
    query = f"limit={limit}" + (f"&upto={upto}" if upto else "")
    rows = json.loads(api.admin.ask("GET", f"/v1/audit?{query}"))
    api.show(("id", "time", "role", "node", "act", "detail"), rows)
