"""Sends requests to the replicas of shards, on this node or on others."""
