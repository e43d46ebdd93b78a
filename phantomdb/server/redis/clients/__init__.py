"""Connections: their state, the order of their commands, and the commands that touch no key."""
