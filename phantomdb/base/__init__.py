"""Foundations: errors, settings, callback checks, and the `World` that a simulation replaces."""
