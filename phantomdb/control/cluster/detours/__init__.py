"""Detours: routes the link between two nodes through a third, while their direct path is broken.

The third node, the *relay*, only splices bytes. The handshake and TLS stay between the two ends, so
no layer above a link knows its route.

`policy` chooses routes, `service` watches links and dials, and `relay` serves other nodes.
"""
