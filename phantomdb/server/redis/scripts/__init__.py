"""Lua scripts. A script runs in a child process, and its commands in one transaction of the node.

in the node    evaluation, library, processes
in the child   child, interpreter, values, sandbox.lua; functions, cmsgpack, structs for libraries
between them   messages
"""
