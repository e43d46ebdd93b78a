"""Distributed and reference tables, and extensions."""
