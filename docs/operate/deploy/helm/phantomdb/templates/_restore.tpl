{{/*
The init container that restores the first pod, from a list of the root and the founders' names.
The other founders then join that pod. If it loses its volume later, it finds their cluster and
does not restore a rival.
*/}}
{{- define "phantomdb.restoreContainer" -}}
{{- $root := first . }}
{{- $founders := last . }}
{{- $restore := $root.Values.restore }}
{{- if not (hasPrefix "s3://" $restore.url) }}{{ fail "restore.url must begin with s3://" }}{{ end }}
{{- if eq (trimSuffix "/" $restore.url) (trimSuffix "/" (($root.Values.backup).url | default "")) }}
{{- fail "backup.url must differ from restore.url: a restored cluster needs a folder of its own" }}
{{- end -}}
- name: restore
  {{- include "phantomdb.jobContainer" $root | nindent 2 }}
  command:
    - sh
    - -ec
    - |
      cd /var/lib/phantomdb
      if [ $(POD) != {{ first $founders }} ] || [ -e data ]; then exit; fi
      for peer in {{ join ".$(DOMAIN):8008 " (rest $founders) }}.$(DOMAIN):8008; do
        if phantomdb status --json --address "$peer" | grep -q '"replicas"'; then exit; fi
      done
      rm -rf restoring
      phantomdb restore --data=restoring "$@"
      mv restoring data
      sync .
    - sh
  args:
    - {{ quote $restore.url }}
    {{- with $restore.at }}
    - {{ printf "--at=%v" . | quote }}
    {{- end }}
    {{- if $restore.keySecret }}
    - --key-file=/encryption/key
    {{- end }}
  env:
    - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: DOMAIN, value: {{ $root.Release.Name }}-nodes.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }} }
  {{- with $restore.envSecret }}
  envFrom: [{secretRef: {name: {{ quote . }} }}]
  {{- end }}
  resources: {{ toJson $root.Values.resources }}
  volumeMounts:
    - {name: data, mountPath: /var/lib/phantomdb}
    {{- if $restore.keySecret }}
    - {name: key, mountPath: /encryption, readOnly: true}
    {{- end }}
{{- end }}
