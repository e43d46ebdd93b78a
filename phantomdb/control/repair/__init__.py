"""Finds damaged files and diverged replicas, and replaces them from whole copies.

plan      the decisions, as pure functions        healer      carries them out
files     verifies a node's files                 compare     compares the replicas of a group
scrub     does both on a schedule                 claims      one repair of a group at a time
record    the state that outlasts a restart       peers       calls between nodes
sources   verifies the copies to repair from      rejoins     allows a node to rejoin
faults    collects a node's damage                audits      checks search and vector indexes
disputes  differences without a majority          rejections  ends them for absent replicas
"""
