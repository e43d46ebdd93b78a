{{- /* Sets what a release cannot hold: the first number of pods, and the size of grown volumes. */}}
{{- define "phantomdb.preparePod" -}}
{{- $root := first . }}
metadata:
  labels: {{ include "phantomdb.selector" (list $root.Release.Name "sizes") }}
spec:
  serviceAccountName: {{ $root.Release.Name }}-sizes
  restartPolicy: OnFailure
  {{- include "phantomdb.jobPod" $root | nindent 2 }}
  containers:
    - name: prepare
      {{- include "phantomdb.jobContainer" $root | nindent 6 }}
      command: [phantomdb, scale, prepare]
      args:
        - --in-cluster
        - --statefulset={{ include "phantomdb.sets" $root }}
        - --namespace={{ $root.Release.Namespace }}
        - {{ last . | quote }}
      resources:
        requests: {cpu: 10m, memory: 128Mi}
        limits: {memory: 512Mi}
{{- end }}

{{- $name := .Release.Name }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $setsReplicas := and (include "phantomdb.isSizedByJob" .) (eq (dig "spec" "replicas" 1 $live | int) 1) }}
{{- $growsVolumes := false }}
{{- range include "phantomdb.sets" . | splitList "," }}
{{- if ne (include "phantomdb.templateSize" (list $ .)) (toString $.Values.storage.size) }}
{{- $growsVolumes = true }}
{{- end }}
{{- end }}
{{- if or $setsReplicas $growsVolumes }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-sizes
  labels: {{ include "phantomdb.labels" $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-sizes
  labels: {{ include "phantomdb.labels" $name }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ include "phantomdb.sets" . }}]
    verbs: [get{{ if $setsReplicas }}, patch{{ end }}]
  {{- if $growsVolumes }}
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ include "phantomdb.sets" . }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: {{ include "phantomdb.claims" . | indent 6 }}
    verbs: [get, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-sizes
  labels: {{ include "phantomdb.labels" $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-sizes }
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-sizes }
{{- end }}
{{- if $setsReplicas }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so each revision that needs one has its own.
  name: {{ $name }}-replicas-{{ .Release.Revision }}
  labels: {{ include "phantomdb.labels" $name }}
spec:
  template:
    {{- include "phantomdb.preparePod" (list . (printf "--first-replicas=%d" (int .Values.replicas))) | indent 4 }}
{{- end }}
{{- if $growsVolumes }}
---
# It repeats, because the claims of new pods begin with the size of the installation.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-volumes
  labels: {{ include "phantomdb.labels" $name }}
spec:
  schedule: "*/5 * * * *"
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      template:
        {{- include "phantomdb.preparePod" (list . (printf "--volume-size=%v" .Values.storage.size)) | indent 8 }}
{{- end }}
