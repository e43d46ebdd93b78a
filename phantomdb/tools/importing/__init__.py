"""Imports CSV files as people save them. It runs outside nodes, as a client.

`source` and `codepages` find a file's encoding and separator, `layout` its header and rows, and
`values` its spelling of numbers and dates. `plan` reads the whole file with them before `load`
writes anything.

Nothing is guessed: where a file has two readings, the error names the option that decides.
"""
