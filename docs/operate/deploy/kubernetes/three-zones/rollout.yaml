# `phantomdb scale roll`, which replaces the outdated pods of all zones one at a time, and its rights.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: phantomdb-rollout
  labels: {app.kubernetes.io/name: phantomdb}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: phantomdb-rollout
  labels: {app.kubernetes.io/name: phantomdb}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [phantomdb-a, phantomdb-b, phantomdb-c]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [
      phantomdb-a-0, phantomdb-a-1, phantomdb-a-2, phantomdb-a-3, phantomdb-a-4, phantomdb-a-5,
      phantomdb-a-6, phantomdb-a-7, phantomdb-a-8, phantomdb-a-9, phantomdb-a-10, phantomdb-a-11,
      phantomdb-b-0, phantomdb-b-1, phantomdb-b-2, phantomdb-b-3, phantomdb-b-4, phantomdb-b-5,
      phantomdb-b-6, phantomdb-b-7, phantomdb-b-8, phantomdb-b-9, phantomdb-b-10, phantomdb-b-11,
      phantomdb-c-0, phantomdb-c-1, phantomdb-c-2, phantomdb-c-3, phantomdb-c-4, phantomdb-c-5,
      phantomdb-c-6, phantomdb-c-7, phantomdb-c-8, phantomdb-c-9, phantomdb-c-10, phantomdb-c-11
    ]
    verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: phantomdb-rollout
  labels: {app.kubernetes.io/name: phantomdb}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: phantomdb-rollout}
subjects:
  - {kind: ServiceAccount, name: phantomdb-rollout}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: phantomdb-rollout
  labels: {app.kubernetes.io/name: phantomdb}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: rollout}
  template:
    metadata:
      labels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: rollout}
    spec:
      serviceAccountName: phantomdb-rollout
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: rollout
          image: phantomdb
          imagePullPolicy: IfNotPresent
          command: [phantomdb, scale, roll]
          args:
            - --in-cluster
            - --statefulset=phantomdb-a,phantomdb-b,phantomdb-c
            - --namespace=$(NAMESPACE)
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
