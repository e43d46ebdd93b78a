"""Lua scripts. A script runs as a coroutine within one transaction, and yields to call commands."""
