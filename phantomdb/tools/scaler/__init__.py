"""`phantomdb scale run`: gets and releases machines as the cluster's policies decide.

```text
runner        polls the plan, and carries its action out
provider      the interface to a source of machines
local         processes on this machine
command       an operator's program
statefulsets  pods in Kubernetes
```
"""
