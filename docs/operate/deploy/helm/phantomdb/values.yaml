# The image of docs/operate/deploy/docker/Dockerfile, in a registry that the cluster can reach.
image: phantomdb
imagePullPolicy: IfNotPresent
# The size at installation; at least 3. An upgrade keeps the size that the StatefulSet has.
# Use null with tools that only render the chart, and run `kubectl scale` once.
replicas: 3
# A Secret with ca.crt and ca.key, as made by `phantomdb cert authority`.
authoritySecret: phantomdb-authority
clusterDomain: cluster.local
network: shared
# Further options of `phantomdb start`, such as --memory=1GiB.
extraArgs: []
# The names of three zones. Each gets a StatefulSet that begins with one node, whatever `replicas`
# is. Never change this after installation.
zones: []
resources:
  requests: {cpu: "2", memory: 4Gi}
  limits: {cpu: "2", memory: 4Gi}
storage:
  size: 50Gi
  className: null
nodeSelector: {}
tolerations: []
scaler:
  # Whether to run `phantomdb scale run`.
  enabled: false
  # A Secret with ca.crt, client.crt and client.key of a role in phantom_operator.
  secret: phantomdb-scaler
