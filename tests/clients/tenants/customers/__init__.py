"""The shared app."""
