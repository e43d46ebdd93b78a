"""Cluster management: formation, membership, links and members' health."""
