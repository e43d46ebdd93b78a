"""`phantomdb completion`: prints the script with which a shell completes commands and options."""

import click
from click.shell_completion import get_completion_class


@click.command(epilog="Example: phantomdb completion bash")
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]), metavar="SHELL")
@click.pass_context
def completion(context: click.Context, shell: str) -> None:
    """Print the completion script for SHELL: bash, zsh or fish.

    For bash, add `eval "$(phantomdb completion bash)"` to ~/.bashrc; for zsh, the same to ~/.zshrc,
    after compinit. For fish, save the script as ~/.config/fish/completions/phantomdb.fish.
    """
    completer = get_completion_class(shell)
    assert completer is not None, f"click supports {shell}"
    main = context.find_root().command
    click.echo(completer(main, {}, "phantomdb", "_PHANTOMDB_COMPLETE").source())
