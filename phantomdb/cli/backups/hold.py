"""`phantomdb hold`: the retention holds of backups, feeds and links."""

import json

import click

from phantomdb.cli.operate.remote import Remote, remote


@click.group(epilog="Example: phantomdb hold list")
def hold() -> None:
    """Show or release retention holds, which keep old row versions for backups and feeds."""


@hold.command("list", epilog="Example: phantomdb hold list")
@remote
def list_(api: Remote) -> None:
    """List the holds with their ages, oldest first. Needs phantom_monitor."""
    holds = json.loads(api.admin.ask("GET", "/v1/holds"))
    api.show(("name", "kind", "age_s", "expires_in_s", "role", "detail"), holds)


@hold.command(epilog="Example: phantomdb hold release backup-3fa9c2d1")
@remote
@click.argument("name")
def release(api: Remote, *, name: str) -> None:
    """Release the hold of a backup or feed that will not resume. Needs phantom_admin."""
    api.admin.ask("DELETE", "/v1/holds", {"name": name})
    api.done(f"hold {name} is released")
