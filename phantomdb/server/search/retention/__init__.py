"""Rollover to a new index, and the lifecycle policies that roll indexes over and delete them."""
