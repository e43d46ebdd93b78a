# One StatefulSet for each of three zones, which begins with one node. The scaler keeps them even.
# Put your zones' names into a/, b/ and c/.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base, a, b, c]
patches:
  - patch: |
      $patch: delete
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: phantomdb}
    target: {kind: StatefulSet, labelSelector: "!phantomdb/zone"}
  - target: {kind: Role}
    patch: |
      - {op: replace, path: /rules/0/resourceNames, value: [phantomdb-a, phantomdb-b, phantomdb-c]}
  - target: {kind: Deployment}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/args/2, value: --statefulset=phantomdb}
      - op: replace
        path: /spec/template/spec/containers/0/args/2
        value: --statefulset=phantomdb-a,phantomdb-b,phantomdb-c
