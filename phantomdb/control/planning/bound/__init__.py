"""Bound queries as the planner sees them: their trees, and their encoding."""
