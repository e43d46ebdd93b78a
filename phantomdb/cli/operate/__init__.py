"""Commands that call the admin API of a running cluster. `remote` has their shared code."""
