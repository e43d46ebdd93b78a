"""The serving process: a supervised child of the node that runs Redis, search and console pages.

Whatever a request does there, the node's own Python thread goes on planning SQL, scheduling
elections and answering the admin API. See `docs/internals/serving-process.md`.

```text
in the node        supervisor  keeps the child running (`server.children`), and answers its calls
                   counts      the child's metrics, across restarts
                   layouts     the view of the cluster that search needs
in the child       __main__    the entry point
                   child       builds the services, and dispatches their events
                   timer       fails request code that does not yield
in both            calls       calls between the two
```
"""
