# The nodes. They need the Secret phantomdb-authority. See docs/operate/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: phantomdb-nodes
  labels: {app.kubernetes.io/name: phantomdb}
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  # A node becomes ready only after it has reached its peers.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: node}
  ports:
    - {name: peer, port: 7400}
    - {name: admin, port: 8008}
---
apiVersion: v1
kind: Service
metadata:
  name: phantomdb
  labels: {app.kubernetes.io/name: phantomdb}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: node}
  ports:
    - {name: sql, port: 5432}
    - {name: admin, port: 8008}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: phantomdb
  labels: {app.kubernetes.io/name: phantomdb}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: node}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: phantomdb
  labels: {app.kubernetes.io/name: phantomdb}
spec:
  # `replicas` is left out on purpose. Applying this file again would reset it, and stop nodes
  # that were not drained. Set it once: kubectl scale statefulset phantomdb --replicas 3
  serviceName: phantomdb-nodes
  # The first three nodes wait for each other.
  podManagementPolicy: Parallel
  # Only the scaler deletes a claim, after its node has been drained and removed.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: node}
    spec:
      automountServiceAccountToken: false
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
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: phantomdb, app.kubernetes.io/component: node}
      initContainers:
        # Only this container sees the authority's key.
        - name: certificate
          image: phantomdb
          imagePullPolicy: IfNotPresent
          command: [sh, -c, 'rm -rf /certs/node && exec phantomdb cert node "$@"', sh]
          args:
            - $(POD)
            - --certs=/authority
            - --into=/certs/node
            - --host=$(POD).phantomdb-nodes.$(NAMESPACE).svc.cluster.local
            - --host=phantomdb.$(NAMESPACE).svc.cluster.local
            - --host=phantomdb.$(NAMESPACE)
            - --host=phantomdb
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
      containers:
        - name: node
          image: phantomdb
          imagePullPolicy: IfNotPresent
          command: [phantomdb, start]
          args:
            # The first three form the cluster. Later pods are not in the list, so they join it.
            - --join=phantomdb-0.$(DOMAIN):7400,phantomdb-1.$(DOMAIN):7400,phantomdb-2.$(DOMAIN):7400
            - --name=$(POD)
            - --data=/var/lib/phantomdb/data
            - --certs=/certs/node
            - --network=shared
            - --listen-peer=[::]:7400
            - --listen-pg=[::]:5432
            - --listen-admin=[::]:8008
            - --advertise-peer=$(POD).$(DOMAIN):7400
            - --advertise-pg=$(POD).$(DOMAIN):5432
            - --advertise-admin=$(POD).$(DOMAIN):8008
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: phantomdb-nodes.$(NAMESPACE).svc.cluster.local}
          ports:
            - {name: sql, containerPort: 5432}
            - {name: peer, containerPort: 7400}
            - {name: admin, containerPort: 8008}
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
          resources:
            requests: {cpu: "2", memory: 4Gi}
            limits: {cpu: "2", memory: 4Gi}
          volumeMounts:
            - {name: data, mountPath: /var/lib/phantomdb}
            - {name: certs, mountPath: /certs, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - {name: authority, secret: {secretName: phantomdb-authority, defaultMode: 0440}}
        - {name: certs, emptyDir: {medium: Memory}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
