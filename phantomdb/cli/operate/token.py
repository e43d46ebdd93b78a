"""`phantomdb token`: bearer tokens for the admin API."""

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
def create(api: Remote, *, role: str, days: int) -> None:
    """Create a token with ROLE's rights in the admin API. It is printed only once."""
    made = api.admin.ask("POST", "/v1/tokens", {"role": role, "seconds": days * 86_400})
    click.echo(made.strip() if api.as_json else json.loads(made)["token"])


@token.command("list", epilog="Example: phantomdb token list")
@remote
def list_(api: Remote) -> None:
    """List the tokens with their roles and expiry times."""
    api.show(("id", "role", "expires"), json.loads(api.admin.ask("GET", "/v1/tokens")))


@token.command(epilog="Example: phantomdb token revoke 5d41402abc4b")
@remote
@click.argument("name", metavar="ID")
def revoke(api: Remote, *, name: str) -> None:
    """Revoke a token on all nodes at once."""
    api.done(api.admin.ask("DELETE", "/v1/tokens", {"id": name}))
