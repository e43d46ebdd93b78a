"""Who should be the primary, and why who is.

Elections and leases are the core's, and need nothing here. These decide what is wanted, and keep
the record.

```text
configuration   what operators have set
lag             how old a node's replicas may be
roster          what each member is like
candidates      who could take over, and why others could not
switchover      leaderships go to one member
event_history       a decision row for each transition
```
"""
