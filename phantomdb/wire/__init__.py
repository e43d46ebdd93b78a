"""Encoding and decoding of control messages between nodes, without I/O."""
