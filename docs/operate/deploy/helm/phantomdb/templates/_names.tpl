{{/* The labels of every object, from the release's name. */}}
{{- define "phantomdb.labels" -}}
{{ dict "app.kubernetes.io/name" "phantomdb" "app.kubernetes.io/instance" . | toJson }}
{{- end }}

{{/* The labels of pods, from a list of the release's name and a component. */}}
{{- define "phantomdb.selector" -}}
{{ dict "app.kubernetes.io/name" "phantomdb" "app.kubernetes.io/instance" (first .) "app.kubernetes.io/component" (last .) | toJson }}
{{- end }}

{{/* The names of the StatefulSets, separated by commas: one, or one for each zone. */}}
{{- define "phantomdb.sets" -}}
{{- if not .Values.zones }}{{ .Release.Name }}
{{- else if ne (len .Values.zones) 3 }}{{ fail "zones must name three zones" }}
{{- else }}{{ printf "%[1]s-a,%[1]s-b,%[1]s-c" .Release.Name }}
{{- end }}
{{- end }}

{{/* The settings that the pods of all jobs share. */}}
{{- define "phantomdb.jobPod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The settings that the containers of all jobs share. */}}
{{- define "phantomdb.jobContainer" -}}
image: {{ .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/*
"true" if the release leaves `replicas` out, so that a rollback cannot reset it. A job then sets the
first size. Two cases keep the field, because removing it would reset the size to 1: a StatefulSet
of an earlier chart, and `helm template`, which is recognised by its lack of a server's API list.
*/}}
{{- define "phantomdb.isSizedByJob" -}}
{{- if not (or .Values.zones (kindIs "invalid" .Values.replicas)) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- dig "metadata" "annotations" "phantomdb/sized-by-job" "" . }}
{{- else }}
{{- if .Capabilities.APIVersions.Has "apps/v1/StatefulSet" }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The size in a StatefulSet's claim template, which cannot change; from a list of the root and its name. */}}
{{- define "phantomdb.templateSize" -}}
{{- with lookup "apps/v1" "StatefulSet" (first .).Release.Namespace (last .) }}
{{- (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- else }}
{{- (first .).Values.storage.size }}
{{- end }}
{{- end }}

{{/* The names of the pods of the largest cluster. A Role has no patterns, so it lists them. */}}
{{- define "phantomdb.pods" -}}
{{- range $set := include "phantomdb.sets" . | splitList "," }}
{{- range $ordinal := until (ternary 32 12 (empty $.Values.zones)) }}
- {{ $set }}-{{ $ordinal }}
{{- end }}
{{- end }}
{{- end }}

{{/* The names of their claims. */}}
{{- define "phantomdb.claims" -}}
{{- include "phantomdb.pods" . | replace "\n- " "\n- data-" }}
{{- end }}
