"""Places shards: chooses colocations, allocates their Raft groups, and spreads the leaders."""
