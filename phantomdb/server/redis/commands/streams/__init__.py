"""Commands on streams: of entries, of consumer groups, of pending entries, and reads that block."""
