"""Resolves the analyzers of an index's settings into the core's definitions. No I/O.

`rust_core/search/index/src/search/text/analysis` describes those definitions, and runs them.
"""
