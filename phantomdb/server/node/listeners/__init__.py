"""A node's listening sockets and TLS configuration.

```text
listening      opens the sockets
addresses      checks listen addresses, and chooses the advertised ones
certificates   loads the node's certificate, and reloads it when it changes
```
"""
