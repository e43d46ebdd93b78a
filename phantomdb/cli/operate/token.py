"""`phantomdb token`: logins of programs at the admin door."""

import json

import click

from phantomdb.cli.operate.remote import Remote, remote


@click.group(epilog="Example: phantomdb token create deployer --days 7")
def token() -> None:
    """Manage bearer tokens for the admin API. Needs phantom_admin."""


@token.command(epilog="Example: phantomdb token create deployer --days 7")
@remote
@click.argument("role")
@click.option(
    "--days",
    type=click.IntRange(1, 3_650),
    default=30,
    show_default=True,
    help="Days until the token expires.",
)
def create(door: Remote, *, role: str, days: int) -> None:
    """Create a token with ROLE's rights in the admin API. It is printed only once."""
    made = door.admin.ask("POST", "/v1/tokens", {"role": role, "seconds": days * 86_400})
    click.echo(made.strip() if door.as_json else json.loads(made)["token"])


@token.command("list", epilog="Example: phantomdb token list")
@remote
def list_(door: Remote) -> None:
    """List the tokens with their roles and expiry times."""
    door.show(("id", "role", "expires"), json.loads(door.admin.ask("GET", "/v1/tokens")))


@token.command(epilog="Example: phantomdb token revoke 5d41402abc4b")
@remote
@click.argument("name", metavar="ID")
def revoke(door: Remote, *, name: str) -> None:
    """Revoke a token on all nodes at once."""
    door.done(door.admin.ask("DELETE", "/v1/tokens", {"id": name}))
