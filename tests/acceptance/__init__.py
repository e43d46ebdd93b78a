"""The acceptance suite. `acceptance.toml` lists its tests, including those in other folders."""

#: The acceptance suite's version, which its report shows. Raise it when a scenario is added.
__version__ = "1.0"
