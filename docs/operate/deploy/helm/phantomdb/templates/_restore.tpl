{{/*
The init container that restores the first pod, from a list of the root and the founders' names.
The other founders then join that pod. It restores only once both report that they wait for it to
form a cluster. A founder that is silent or still starting may have a cluster, whose rival a restore
would found.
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
      readiness='import http.client, sys
      peer = http.client.HTTPConnection(sys.argv[1], timeout=5)
      peer.request("GET", "/readiness")
      print(peer.getresponse().read().decode())'
      while true; do
        unknown=
        for peer in {{ join ".$(DOMAIN):8008 " (rest $founders) }}.$(DOMAIN):8008; do
          if phantomdb status --json --address "$peer" 2>&1 | grep -q '"replicas"'; then exit; fi
          python3 -I -c "$readiness" "$peer" 2>&1 | grep -qF ' $(POD).$(DOMAIN):7400 (' || unknown=$peer
        done
        if [ -z "$unknown" ]; then break; fi
        echo "waiting for $unknown to report whether it belongs to a cluster"
        sleep 2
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
