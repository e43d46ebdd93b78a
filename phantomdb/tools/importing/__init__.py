"""Imports files as people and programs save them. It runs outside nodes, as a client.

```text
source      cuts a CSV file, or one in COPY's text format, into rows
formats     finds a file's format and separator
layout      finds the header and the data, and matches the names to columns
values      reads the spellings of numbers and dates
surveys     settles the spelling of a column
new_types   chooses the type of a new column
plan        reads a whole file with these, before anything is written
json_lines  does the same for JSON Lines
load        writes the rows
```

Nothing is guessed: where a file has two readings, the error names the option that decides.
"""
