{{- $name := .Release.Name }}
{{- $sets := include "phantomdb.sets" . | splitList "," }}
{{- $restore := ternary .Values.restore dict (not (empty (.Values.restore).url)) }}
{{- $founders := list }}
{{- range $at := until 3 }}
{{- if $.Values.zones }}
{{- $founders = append $founders (printf "%s-0" (index $sets $at)) }}
{{- else }}
{{- $founders = append $founders (printf "%s-%d" $name $at) }}
{{- end }}
{{- end }}
{{- range $at, $set := $sets }}
{{- $zone := "" }}
{{- $own := dict }}
{{- $where := dict }}
{{- if $.Values.zones }}
{{- $zone = index $.Values.zones $at }}
{{- $own = dict "phantomdb/zone" (substr (add1 (len $name) | int) -1 $set) }}
{{- $where = dict "topology.kubernetes.io/zone" $zone }}
{{- end }}
{{- $pods := include "phantomdb.selector" (list $name "node") | fromJson | merge (deepCopy $own) | toJson }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set }}
  labels: {{ include "phantomdb.labels" $name | fromJson | merge (deepCopy $own) | toJson }}
  {{- if include "phantomdb.isSizedByJob" $ }}
  annotations: {phantomdb/sized-by-job: "true"}
  {{- end }}
spec:
  {{- if not (or $zone (kindIs "invalid" $.Values.replicas)) }}
  {{- if lt (int $.Values.replicas) 3 }}{{ fail "replicas must be at least 3" }}{{ end }}
  {{- if not (include "phantomdb.isSizedByJob" $) }}
  {{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}
  # An upgrade must not reset the size: that would stop nodes that were not drained.
  replicas: {{ if $live }}{{ $live.spec.replicas }}{{ else }}{{ $.Values.replicas }}{{ end }}
  {{- end }}
  {{- end }}
  serviceName: {{ $name }}-nodes
  # The first three nodes wait for each other.
  podManagementPolicy: Parallel
  # Only the scaler deletes a claim, after its node has been drained and removed.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  minReadySeconds: 5
  {{- if $zone }}
  # Kubernetes would replace a pod in every zone at once. The Deployment {{ $name }}-rollout takes turns.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- end }}
  selector:
    matchLabels: {{ $pods }}
  template:
    metadata:
      labels: {{ $pods }}
    spec:
      automountServiceAccountToken: false
      {{- with $restore.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each mount makes the data directory group-writable, which a node refuses.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with merge $where $.Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with $.Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "phantomdb.selector" (list $name "node") }}
      initContainers:
        # Only this container sees the authority's key.
        - name: certificate
          image: {{ $.Values.image | quote }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command: [sh, -c, 'rm -rf /certs/node && exec phantomdb cert node "$@"', sh]
          args:
            - $(POD)
            - --certs=/authority
            - --into=/certs/node
            - --host=$(POD).{{ $name }}-nodes.$(NAMESPACE).svc.{{ $.Values.clusterDomain }}
            - --host={{ $name }}.$(NAMESPACE).svc.{{ $.Values.clusterDomain }}
            - --host={{ $name }}.$(NAMESPACE)
            - --host={{ $name }}
            # For `kubectl port-forward`.
            - --host=localhost
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          volumeMounts:
            - {name: authority, mountPath: /authority, readOnly: true}
            - {name: certs, mountPath: /certs}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
        {{- if $restore }}
        {{- include "phantomdb.restoreContainer" (list $ $founders) | nindent 8 }}
        {{- end }}
      containers:
        - name: node
          image: {{ $.Values.image | quote }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command: [phantomdb, start]
          args:
            # The first three form the cluster. Later pods are not in the list, so they join it.
            - --join={{ join ".$(DOMAIN):7400," $founders }}.$(DOMAIN):7400
            - --name=$(POD)
            - --data=/var/lib/phantomdb/data
            - --certs=/certs/node
            - --network={{ $.Values.network }}
            - --listen-peer=[::]:7400
            - --listen-pg=[::]:5432
            - --listen-admin=[::]:8008
            {{- if ($.Values.redis).enabled }}
            - --listen-resp=[::]:6379
            {{- end }}
            {{- if ($.Values.search).enabled }}
            - --listen-search=[::]:9200
            {{- end }}
            - --advertise-peer=$(POD).$(DOMAIN):7400
            - --advertise-pg=$(POD).$(DOMAIN):5432
            - --advertise-admin=$(POD).$(DOMAIN):8008
            {{- with $zone }}
            - --labels=zone={{ . }}
            {{- end }}
            {{- range $.Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: {{ $name }}-nodes.$(NAMESPACE).svc.{{ $.Values.clusterDomain }} }
          ports:
            - {name: sql, containerPort: 5432}
            - {name: peer, containerPort: 7400}
            - {name: admin, containerPort: 8008}
            {{- if ($.Values.redis).enabled }}
            - {name: redis, containerPort: 6379}
            {{- end }}
            {{- if ($.Values.search).enabled }}
            - {name: search, containerPort: 9200}
            {{- end }}
          startupProbe:
            httpGet: {path: /liveness, port: admin}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /liveness, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readiness, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # The node sizes its memory and its workers by the limits, and measures its load by them.
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/phantomdb}
            - {name: certs, mountPath: /certs, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - {name: authority, secret: {secretName: {{ $.Values.authoritySecret | quote }}, defaultMode: 0440}}
        - {name: certs, emptyDir: {medium: Memory}}
        {{- with $restore.keySecret }}
        - {name: key, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ include "phantomdb.templateSize" (list $ $set) }}
{{- end }}
