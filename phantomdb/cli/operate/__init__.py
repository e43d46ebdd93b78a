"""Commands that speak to the admin API of a running cluster; `remote` is what they share."""
