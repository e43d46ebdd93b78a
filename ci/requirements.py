"""Prints the requirements in pyproject.toml for pip: with one extra, or with `all` of them."""

import sys
import tomllib
from pathlib import Path


def requirements(extra: str) -> set[str]:
    """Return what building and running need, plus an extra. The package itself is left out."""
    pyproject = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())
    extras = pyproject["project"]["optional-dependencies"]
    found = {*pyproject["build-system"]["requires"], *pyproject["project"]["dependencies"]}
    for name in extras if extra == "all" else [extra]:
        for requirement in extras[name]:
            if requirement.startswith("phantomdb["):
                included = requirement.removeprefix("phantomdb[").removesuffix("]").split(",")
                found.update(*(requirements(other.strip()) for other in included))
            else:
                found.add(requirement)
    return found


if __name__ == "__main__":
    print(*sorted(requirements(sys.argv[1])), sep="\n")
