"""Switchovers, and the record of why the primary changed.

The core holds elections and leases by itself. This package only chooses preferred leaders, and
records events.

```text
configuration   cluster-wide settings made by operators
lag             measures a replica's staleness
roster          each member's state, lag and tags
candidates      chooses a switchover's target
switchover      moves the primary to another member
event_history   writes a decision row for each transition
```
"""
