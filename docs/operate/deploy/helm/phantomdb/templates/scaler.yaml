{{- if .Values.scaler.enabled }}
{{- $name := .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-scaler
  labels: {{ include "phantomdb.labels" $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-scaler
  labels: {{ include "phantomdb.labels" $name }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ include "phantomdb.sets" . }}]
    verbs: [get, patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ include "phantomdb.sets" . }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: {{ include "phantomdb.claims" . | indent 6 }}
    verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-scaler
  labels: {{ include "phantomdb.labels" $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-scaler }
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-scaler }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-scaler
  labels: {{ include "phantomdb.labels" $name }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "phantomdb.selector" (list $name "scaler") }}
  template:
    metadata:
      labels: {{ include "phantomdb.selector" (list $name "scaler") }}
    spec:
      serviceAccountName: {{ $name }}-scaler
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: scaler
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [phantomdb, scale, run]
          args:
            - --provider=kubernetes
            - --in-cluster
            - --statefulset={{ include "phantomdb.sets" . }}
            - --namespace=$(NAMESPACE)
            - --address={{ $name }}.$(NAMESPACE).svc.{{ .Values.clusterDomain }}:8008
            - --certs=/certs
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - {name: certs, secret: {secretName: {{ .Values.scaler.secret | quote }}, defaultMode: 0440}}
{{- end }}
