"""Raft policy: when to campaign. The core enforces safety."""
