{{- define "phantomdb.backupPod" -}}
{{- include "phantomdb.jobPod" . }}
automountServiceAccountToken: false
{{- with .Values.backup.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
volumes:
  - {name: certs, secret: {secretName: {{ .Values.backup.secret | quote }}, defaultMode: 0440}}
  {{- with .Values.backup.keySecret }}
  - {name: key, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
  {{- end }}
{{- end }}

{{- define "phantomdb.backupContainer" -}}
{{- include "phantomdb.jobContainer" . }}
env:
  - {name: PHANTOMDB_ADDRESS, value: "{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:8008"}
  - {name: PHANTOMDB_CERTS, value: /certs}
  {{- if .Values.backup.keySecret }}
  - {name: PHANTOMDB_BACKUP_KEY_FILE, value: /encryption/key}
  {{- end }}
{{- with .Values.backup.envSecret }}
envFrom: [{secretRef: {name: {{ quote . }} }}]
{{- end }}
resources: {{ toJson .Values.backup.resources }}
volumeMounts:
  - {name: certs, mountPath: /certs, readOnly: true}
  {{- if .Values.backup.keySecret }}
  - {name: key, mountPath: /encryption, readOnly: true}
  {{- end }}
{{- end }}

{{- $name := .Release.Name }}
{{- /* `helm upgrade --reuse-values` from an earlier chart has no `backup`. */}}
{{- with (.Values.backup).url }}
{{- if not (hasPrefix "s3://" .) }}{{ fail "backup.url must begin with s3://" }}{{ end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {{ include "phantomdb.labels" $name }}
spec:
  schedule: {{ $.Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: {{ include "phantomdb.selector" (list $name "backup") }}
        spec:
          restartPolicy: OnFailure
          {{- include "phantomdb.backupPod" $ | nindent 10 }}
          initContainers:
            - name: create
              {{- include "phantomdb.backupContainer" $ | nindent 14 }}
              command: [phantomdb, backup, create]
              args: [{{ quote . }}{{ if not $.Values.backup.followEverySeconds }}, --hold=0{{ end }}]
          containers:
            - name: prune
              {{- include "phantomdb.backupContainer" $ | nindent 14 }}
              command: [phantomdb, backup, prune]
              args: [{{ quote . }}, --keep={{ $.Values.backup.keep }}]
{{- if $.Values.backup.followEverySeconds }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  labels: {{ include "phantomdb.labels" $name }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "phantomdb.selector" (list $name "follow") }}
  template:
    metadata:
      labels: {{ include "phantomdb.selector" (list $name "follow") }}
    spec:
      {{- include "phantomdb.backupPod" $ | nindent 6 }}
      initContainers:
        # Changes need a full backup before them. `list` exits with 2 if there is none.
        - name: first
          {{- include "phantomdb.backupContainer" $ | nindent 10 }}
          command: [sh, -c, 'phantomdb backup list "$1"; [ $? != 2 ] || exec phantomdb backup create "$1"', sh]
          args: [{{ quote . }}]
      containers:
        - name: follow
          {{- include "phantomdb.backupContainer" $ | nindent 10 }}
          command: [phantomdb, backup, follow]
          args: [{{ quote . }}, --every={{ $.Values.backup.followEverySeconds }}]
{{- end }}
{{- end }}
