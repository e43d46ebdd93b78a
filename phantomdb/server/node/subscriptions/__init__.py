"""The child processes that talk to the sources of subscriptions.

```text
in the node   service     answers statements and views
              supervisor  keeps a worker running for each enabled subscription
              child       starts one process, and watches it
in the child  __main__    the entry point
```
"""
