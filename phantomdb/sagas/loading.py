"""Finds the sagas that an application's module defines."""

import importlib
import os
import sys
import traceback
from pathlib import Path

from phantomdb.base.errors import UsageError
from phantomdb.client.errors import describe
from phantomdb.sagas.definition import Saga


def load(module: str) -> list[Saga]:
    """Import a module, by name or by the path of its file, and return its top-level sagas.

    As with `python -m`, the current directory is searched first. Raises `UsageError`.
    """
    name, folder = module, Path.cwd()
    if module.endswith(".py"):
        path = Path(module).resolve()
        if not path.is_file():
            raise UsageError(f"cannot import {module!r}: there is no such file")
        name, folder = path.stem, path.parent
    sys.path.insert(0, os.fspath(folder))
    try:
        imported = importlib.import_module(name)
    except (Exception, SystemExit) as error:
        message = f"cannot import {module!r}: {describe(error)}"
        raise UsageError(message, hint=_location(error)) from error
    sagas: dict[tuple[str, int], Saga] = {}
    for saga in vars(imported).values():
        if isinstance(saga, Saga) and sagas.setdefault((saga.name, saga.version), saga) is not saga:
            raise UsageError(f"{module!r} defines version {saga.version} of {saga.name!r} twice")
    if not sagas:
        raise UsageError(
            f"{module!r} defines no saga",
            hint=f"No top-level variable of {imported!r} is a phantomdb.Saga.",
        )
    return list(sagas.values())


def _location(error: BaseException) -> str:
    """Return the application's part of a traceback."""
    frames = [
        frame
        for frame in traceback.extract_tb(error.__traceback__)
        if "importlib" not in frame.filename
        and Path(frame.filename).parent != Path(__file__).parent
    ]
    return "".join(traceback.format_list(frames)).rstrip()
