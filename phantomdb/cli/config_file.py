"""`--config`: a command's options from a TOML file.

The file's values become the options' defaults. So they are validated as flags are, and a flag or an
environment variable overrides them.
"""

import difflib
import tomllib
from pathlib import Path

import click

_FILE_BYTES_MAX = 1 << 20
#: The most that is shown of an unknown key.
_KEY_MAX = 60


def load(context: click.Context, own: click.Parameter, path: Path | None) -> None:
    """Make a file's settings the defaults of the command's other options."""
    if path is None:
        return
    options = {
        option.opts[0].removeprefix("--"): option
        for option in context.command.params
        if isinstance(option, click.Option) and option is not own
    }
    defaults: dict[str, object] = {}
    for key, value in _read(path).items():
        flag = key.replace("_", "-")
        if (option := options.get(flag)) is None:
            [nearest] = difflib.get_close_matches(flag[:_KEY_MAX].lower(), options, n=1, cutoff=0)
            unknown = f"{path} has the unknown key {key[:_KEY_MAX]!r}"
            raise click.BadParameter(f"{unknown}; the nearest one is {nearest!r}")
        if option.name in defaults:
            raise click.BadParameter(f"{path} sets {flag} twice")
        try:
            defaults[str(option.name)] = default = _default(option, value)
            option.type_cast_value(context, default)
        except click.BadParameter as error:
            raise click.BadParameter(f"{key} in {path}: {error.message}") from error
    context.default_map = defaults


def _read(path: Path) -> dict[str, object]:
    try:
        with path.open("rb") as file:
            content = file.read(_FILE_BYTES_MAX + 1)
        if len(content) > _FILE_BYTES_MAX:
            raise click.BadParameter(f"{path} has more than {_FILE_BYTES_MAX >> 20} MiB")
        return tomllib.loads(content.decode("utf-8-sig"))
    except OSError as error:
        raise click.BadParameter(f"{path} cannot be read: {error.strerror}") from error
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise click.BadParameter(f"line {line} of {path} is not UTF-8, which TOML needs") from error
    except (ValueError, RecursionError) as error:
        raise click.BadParameter(f"{path} is not valid TOML: {error}") from error


def _default(option: click.Option, value: object) -> object:
    """Return a value as it would be written after the flag."""
    if option.is_flag != isinstance(value, bool):
        raise click.BadParameter(f"it {'must' if option.is_flag else 'cannot'} be true or false")
    if option.is_flag:
        return value
    if not isinstance(value, list | dict):
        return _text(value)
    if not (option.metavar or option.type.name).endswith(",..."):
        raise click.BadParameter("it takes one value")
    if isinstance(value, dict):
        return ",".join(f"{name}={_text(item)}" for name, item in value.items())
    return ",".join(map(_text, value))


def _text(value: object) -> str:
    if not isinstance(value, str | int):
        raise click.BadParameter(f"{str(value)[:_KEY_MAX]} is neither text nor an integer")
    if "\0" in str(value):
        raise click.BadParameter("it contains a null character")
    return str(value).lower() if isinstance(value, bool) else str(value)
