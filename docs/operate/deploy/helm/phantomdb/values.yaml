# The image of docs/operate/deploy/docker/Dockerfile, in a registry that the cluster can reach.
image: phantomdb
imagePullPolicy: IfNotPresent
# The size at installation; at least 3. Upgrades and rollbacks keep the current size.
# Use null with tools that only render the chart, and run `kubectl scale` once.
replicas: 3
# A Secret with ca.crt and ca.key, as made by `phantomdb cert authority`.
authoritySecret: phantomdb-authority
clusterDomain: cluster.local
network: shared
# Whether the Service also takes Redis clients on port 6379, and search clients on port 9200.
redis: {enabled: false}
search: {enabled: false}
# Further options of `phantomdb start`, such as --memory=1GiB.
extraArgs: []
# The names of three zones. Each gets a StatefulSet that begins with one node, whatever `replicas`
# is. Never change this after installation.
zones: []
resources:
  requests: {cpu: "2", memory: 4Gi}
  limits: {cpu: "2", memory: 4Gi}
storage:
  # An upgrade may raise it, if the storage class allows volume expansion.
  size: 50Gi
  className: null
nodeSelector: {}
tolerations: []
scaler:
  # Whether to run `phantomdb scale run`.
  enabled: false
  # A Secret with ca.crt, client.crt and client.key of a role in phantom_operator.
  secret: phantomdb-scaler
monitoring:
  # Whether to create a PodMonitor for the Prometheus Operator.
  enabled: false
  # A Secret with ca.crt, client.crt and client.key of a role in phantom_monitor.
  secret: phantomdb-prometheus
  # The labels by which your Prometheus selects PodMonitors.
  labels: {}
backup:
  # s3://BUCKET/PREFIX turns backups on.
  url: ""
  # When to take a full backup, and how many to keep.
  schedule: "0 3 * * *"
  keep: 7
  # Seconds between two copies of the changes; 0 takes full backups only.
  followEverySeconds: 60
  # A Secret with ca.crt, client.crt and client.key of a role in phantom_admin that has BYPASSRLS.
  secret: phantomdb-backup
  # A Secret of environment variables, such as AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL.
  envSecret: ""
  # An account that your cloud maps to a role, in place of keys.
  serviceAccountName: ""
  # A Secret whose entry `key` encrypts the backups.
  keySecret: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
restore:
  # s3://BUCKET/PREFIX fills a new installation from these backups. Clear it once the pods are ready.
  url: ""
  # The time to restore to, as a string; by default the latest.
  at: ""
  # As under `backup`.
  envSecret: ""
  serviceAccountName: ""
  keySecret: ""
