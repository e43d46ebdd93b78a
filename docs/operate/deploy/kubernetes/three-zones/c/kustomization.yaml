apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../nodes]
nameSuffix: -c
patches:
  - target: {kind: StatefulSet}
    patch: |
      - {op: add, path: /spec/template/spec/nodeSelector, value: {topology.kubernetes.io/zone: zone-c}}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --labels=zone=zone-c}
      - {op: add, path: /metadata/labels/phantomdb~1zone, value: c}
      - {op: add, path: /spec/selector/matchLabels/phantomdb~1zone, value: c}
      - {op: add, path: /spec/template/metadata/labels/phantomdb~1zone, value: c}
