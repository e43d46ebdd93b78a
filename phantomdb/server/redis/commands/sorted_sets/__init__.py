"""Commands on sorted sets: of single members, of ranges, and of several sets."""
