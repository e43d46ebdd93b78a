"""Links in the manual resolve, its pages can be found, and its command lines are valid."""

import re
import shlex
from pathlib import Path

import click
import pytest

from phantomdb.cli import main

ROOT = Path(__file__).parents[2]
PAGES = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]
FENCED = re.compile(r"^```\w*\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def shown(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


def prose(page: Path) -> str:
    return FENCED.sub("", page.read_text())


def links(page: Path) -> list[str]:
    """Return the targets of a page's links within the repository."""
    targets = re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", prose(page)))
    return [target for target in targets if "://" not in target]


def resolves(source: Path, target: str) -> bool:
    """Whether a link's file exists, and has the heading that the link names."""
    file, _, anchor = target.partition("#")
    path = source.parent / file if file else source
    if not anchor or not path.exists():
        return path.exists()
    headings = re.findall(r"^#+ (.+)$", prose(path), re.MULTILINE)
    return anchor in {re.sub(r"[^\w -]", "", it).lower().replace(" ", "-") for it in headings}


@pytest.mark.parametrize("page", PAGES, ids=shown)
def test_links_resolve(page: Path) -> None:
    assert not [target for target in links(page) if not resolves(page, target)]


def test_alerts_link_to_runbooks() -> None:
    rules = ROOT / "docs" / "operate" / "alerts.yml"
    targets = re.findall(r"runbook: (.+)", rules.read_text())
    assert len(targets) == rules.read_text().count("- alert:")
    assert not [target for target in targets if not resolves(rules, target)]


def test_the_readme_links_to_every_page() -> None:
    readme = ROOT / "README.md"
    linked = {readme, *(ROOT / target.partition("#")[0] for target in links(readme))}
    assert not [shown(page) for page in PAGES if page not in linked]


def test_the_readme_is_short() -> None:
    assert len((ROOT / "README.md").read_text().split()) <= 900


def test_pages_that_sources_name_exist() -> None:
    sources = [
        path
        for folder in ("phantomdb", "rust_core", "tests", "bench")
        for pattern in ("*.py", "*.rs", "*.md")
        for path in (ROOT / folder).rglob(pattern)
    ]
    missing = [
        f"{shown(path)}: {page}"
        for path in sources
        for page in re.findall(r"(?<![\w/])docs/[\w/.-]*\w", path.read_text())
        if not (ROOT / page).exists()
    ]
    assert not missing


@pytest.mark.parametrize("page", PAGES, ids=shown)
def test_command_lines_name_commands_and_options_that_exist(page: Path) -> None:
    code = "\n".join(FENCED.findall(page.read_text())).replace("\\\n", " ")
    for line in re.findall(r"^(?:\$ )?phantomdb (.+)$", code, re.MULTILINE):
        words = shlex.split(re.split(r" [>|&]", line)[0], comments=True)
        command = main
        while isinstance(command, click.Group):
            command = command.get_command(click.Context(command), words.pop(0))
            assert command is not None, line
        known = {flag for parameter in command.params for flag in parameter.opts}
        assert {word for word in words if word.startswith("--")} <= known, line
