{{- /* Replaces the outdated pods of the zones' StatefulSets, one at a time. */}}
{{- if .Values.zones }}
{{- $name := .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-rollout
  labels: {{ include "phantomdb.labels" $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-rollout
  labels: {{ include "phantomdb.labels" $name }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ include "phantomdb.sets" . }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    resourceNames: {{ include "phantomdb.pods" . | indent 6 }}
    verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-rollout
  labels: {{ include "phantomdb.labels" $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout }
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-rollout }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-rollout
  labels: {{ include "phantomdb.labels" $name }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "phantomdb.selector" (list $name "rollout") }}
  template:
    metadata:
      labels: {{ include "phantomdb.selector" (list $name "rollout") }}
    spec:
      serviceAccountName: {{ $name }}-rollout
      {{- include "phantomdb.jobPod" . | nindent 6 }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      containers:
        - name: rollout
          {{- include "phantomdb.jobContainer" . | nindent 10 }}
          command: [phantomdb, scale, roll]
          args:
            - --in-cluster
            - --statefulset={{ include "phantomdb.sets" . }}
            - --namespace=$(NAMESPACE)
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 512Mi}
{{- end }}
