"""Verbs that speak to the admin door of a running cluster; `remote` is what they share."""
