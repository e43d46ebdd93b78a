"""Quotes names for the text of SQL statements. Values are parameters wherever SQL allows."""


def quote_identifier(*parts: str) -> str:
    """Return a name in double quotes, with dots between its parts, such as schema and table."""
    return ".".join('"' + part.replace('"', '""') + '"' for part in parts)


def quote_literal(text: str) -> str:
    """Return a string constant that has the same meaning under all settings."""
    return "E'" + text.replace("\\", "\\\\").replace("'", "''") + "'"
