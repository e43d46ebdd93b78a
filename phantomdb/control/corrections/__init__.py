"""Migrates the stored results of built-in functions that release level 1 has corrected.

`stale` finds the indexes and generated columns that may hold such results. `indexes` and `columns`
compute them again, and `migration` runs both in the background, once for each cluster.
"""
