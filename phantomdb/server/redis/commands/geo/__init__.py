"""Commands on places: members of a sorted set whose scores are geohashes."""
