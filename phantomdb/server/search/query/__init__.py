"""Validates search requests, and compiles them into the core's form for each index. No I/O."""
