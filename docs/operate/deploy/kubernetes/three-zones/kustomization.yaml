# One StatefulSet for each of three zones, which begins with one node. The scaler keeps them even.
# Put your zones' names into a/, b/ and c/.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base, a, b, c, rollout.yaml]
patches:
  - patch: |
      $patch: delete
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: phantomdb}
    target: {kind: StatefulSet, labelSelector: "!phantomdb/zone"}
  - target: {kind: Role, name: phantomdb-scaler}
    patch: |
      - {op: replace, path: /rules/0/resourceNames, value: [phantomdb-a, phantomdb-b, phantomdb-c]}
      - {op: replace, path: /rules/1/resourceNames, value: [phantomdb-a, phantomdb-b, phantomdb-c]}
      - op: replace
        path: /rules/2/resourceNames
        value: [
          data-phantomdb-a-0, data-phantomdb-a-1, data-phantomdb-a-2, data-phantomdb-a-3,
          data-phantomdb-a-4, data-phantomdb-a-5, data-phantomdb-a-6, data-phantomdb-a-7,
          data-phantomdb-a-8, data-phantomdb-a-9, data-phantomdb-a-10, data-phantomdb-a-11,
          data-phantomdb-b-0, data-phantomdb-b-1, data-phantomdb-b-2, data-phantomdb-b-3,
          data-phantomdb-b-4, data-phantomdb-b-5, data-phantomdb-b-6, data-phantomdb-b-7,
          data-phantomdb-b-8, data-phantomdb-b-9, data-phantomdb-b-10, data-phantomdb-b-11,
          data-phantomdb-c-0, data-phantomdb-c-1, data-phantomdb-c-2, data-phantomdb-c-3,
          data-phantomdb-c-4, data-phantomdb-c-5, data-phantomdb-c-6, data-phantomdb-c-7,
          data-phantomdb-c-8, data-phantomdb-c-9, data-phantomdb-c-10, data-phantomdb-c-11
        ]
  - target: {kind: Deployment, name: phantomdb-scaler}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/args/2, value: --statefulset=phantomdb}
      - op: replace
        path: /spec/template/spec/containers/0/args/2
        value: --statefulset=phantomdb-a,phantomdb-b,phantomdb-c
