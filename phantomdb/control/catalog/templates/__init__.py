"""CREATE DATABASE .. TEMPLATE.

OIDs are unique in the cluster, so each object's copy gets new ones. The core copies rows and index
entries byte for byte (`rust_core/server/session/src/driver/decisions/templates.rs`).

```text
copy         the change
renumbering  descriptors under new OIDs
refusals     the objects that hold OIDs where they cannot be replaced
stored_oids  the columns and constants of type `oid`, which may name objects
```
"""
