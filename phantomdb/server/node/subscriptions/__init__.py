"""The child processes of logical replication: the workers of subscriptions, and the decoder.

```text
in the node   service     answers statements and views
              supervisor  keeps a worker running for each enabled subscription
              decoder     keeps the decoder running while there are slots
              child       the requests to one process (`server.children`)
in the child  __main__    the entry point
```
"""
