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
