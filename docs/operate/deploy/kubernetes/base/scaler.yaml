# `phantomdb scale run`, and the rights that it needs. It logs in with the Secret phantomdb-scaler.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: phantomdb-scaler
  labels: {app.kubernetes.io/name: phantomdb}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: phantomdb-scaler
  labels: {app.kubernetes.io/name: phantomdb}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [phantomdb]
    verbs: [get, patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [phantomdb]
    verbs: [get]
  # A Role has no patterns, so it names the claims of the largest cluster, and reaches no others.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [
      data-phantomdb-0, data-phantomdb-1, data-phantomdb-2, data-phantomdb-3, data-phantomdb-4,
      data-phantomdb-5, data-phantomdb-6, data-phantomdb-7, data-phantomdb-8, data-phantomdb-9,
      data-phantomdb-10, data-phantomdb-11, data-phantomdb-12, data-phantomdb-13, data-phantomdb-14,
      data-phantomdb-15, data-phantomdb-16, data-phantomdb-17, data-phantomdb-18, data-phantomdb-19,
      data-phantomdb-20, data-phantomdb-21, data-phantomdb-22, data-phantomdb-23, data-phantomdb-24,
      data-phantomdb-25, data-phantomdb-26, data-phantomdb-27, data-phantomdb-28, data-phantomdb-29,
      data-phantomdb-30, data-phantomdb-31
    ]
    verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: phantomdb-scaler
  labels: {app.kubernetes.io/name: phantomdb}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: phantomdb-scaler}
subjects:
  - {kind: ServiceAccount, name: phantomdb-scaler}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: phantomdb-scaler
  labels: {app.kubernetes.io/name: phantomdb}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: scaler}
  template:
    metadata:
      labels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: scaler}
    spec:
      serviceAccountName: phantomdb-scaler
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: scaler
          image: phantomdb
          imagePullPolicy: IfNotPresent
          command: [phantomdb, scale, run]
          args:
            - --provider=kubernetes
            - --in-cluster
            - --statefulset=phantomdb
            - --namespace=$(NAMESPACE)
            - --address=phantomdb.$(NAMESPACE).svc.cluster.local:8008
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
        - {name: certs, secret: {secretName: phantomdb-scaler, defaultMode: 0440}}
