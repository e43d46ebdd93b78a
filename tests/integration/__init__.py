"""Tests of real nodes. `acceptance.toml` lists those that make up the acceptance suite."""

#: The acceptance suite's version, which its report shows. Raise it when a scenario is added.
__version__ = "1.0"
