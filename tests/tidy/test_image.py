"""The Dockerfile agrees with the package. Building it needs a Docker engine, so no test does."""

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
DOCKERFILE = ROOT / "docs/operate/deploy/docker/Dockerfile"


def test_the_image_installs_the_extras_that_operators_commands_need():
    [extras] = re.findall(r"\.whl\)\[([\w,]+)\]", DOCKERFILE.read_text())
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    installed = set(extras.split(","))
    assert {"client", "kubernetes", "s3"} <= installed <= project["optional-dependencies"].keys()


def test_the_image_copies_exactly_the_files_of_its_build_context():
    lines = re.findall(r"^COPY (.+) \S+$", DOCKERFILE.read_text(), re.MULTILINE)
    copied = {name for line in lines for name in line.split()}
    ignored = DOCKERFILE.with_suffix(".dockerignore").read_text()
    assert copied == set(re.findall(r"^!(.+)$", ignored, re.MULTILINE))
    assert all((ROOT / name).exists() for name in copied)
