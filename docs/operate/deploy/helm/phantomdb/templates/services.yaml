{{- $name := .Release.Name }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{ include "phantomdb.labels" $name }}
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  # A node becomes ready only after it has reached its peers.
  publishNotReadyAddresses: true
  selector: {{ include "phantomdb.selector" (list $name "node") }}
  ports:
    - {name: peer, port: 7400}
    - {name: admin, port: 8008}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "phantomdb.labels" $name }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {{ include "phantomdb.selector" (list $name "node") }}
  ports:
    - {name: sql, port: 5432}
    - {name: admin, port: 8008}
    {{- if ($.Values.redis).enabled }}
    - {name: redis, port: 6379}
    {{- end }}
    {{- if ($.Values.search).enabled }}
    - {name: search, port: 9200}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ include "phantomdb.labels" $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "phantomdb.selector" (list $name "node") }}
