"""Quotes names for the text of SQL statements. Values are sent as parameters instead."""


def quote_identifier(*parts: str) -> str:
    """Return a name in double quotes, with dots between its parts, such as schema and table."""
    return ".".join('"' + part.replace('"', '""') + '"' for part in parts)
