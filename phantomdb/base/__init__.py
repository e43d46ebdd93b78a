"""Foundations: errors, settings, and the `World` that a simulation replaces."""
