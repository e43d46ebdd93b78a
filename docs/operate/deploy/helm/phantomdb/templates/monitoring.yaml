{{- if (.Values.monitoring).enabled }}
{{- $secret := .Values.monitoring.secret | default "phantomdb-prometheus" | quote }}
# The Prometheus Operator scrapes each node with a login, which the series with names need.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "phantomdb.labels" .Release.Name | fromJson | merge (deepCopy (.Values.monitoring.labels | default dict)) | toJson }}
spec:
  # The alert rules expect the job "phantomdb".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ include "phantomdb.selector" (list .Release.Name "node") }}
  podMetricsEndpoints:
    - port: admin
      scheme: https
      tlsConfig:
        # Pods are scraped by IP address, and each certificate has the Service's name.
        serverName: {{ .Release.Name }}
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        cert: {secret: {name: {{ $secret }}, key: client.crt}}
        keySecret: {name: {{ $secret }}, key: client.key}
{{- end }}
