"""Creates a cluster's certificate authority, and certificates for its nodes and clients.

A certificate names a node or a role (its common name) and the cluster (its organization). Only a
node's certificate is valid for a server, so a client cannot pose as a node.

```text
signing   creates keys and certificates, without touching files
folders   stores them: keys are private, and nothing is overwritten
```
"""
