# The base's StatefulSet alone, with the first pod of each zone as a founder.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../base]
patches:
  - target: {kind: Service|PodDisruptionBudget|ServiceAccount|Role|RoleBinding|Deployment}
    patch: |
      $patch: delete
      kind: Any
      metadata: {name: any}
  - target: {kind: StatefulSet}
    patch: |
      - op: replace
        path: /spec/template/spec/containers/0/args/0
        value: --join=phantomdb-a-0.$(DOMAIN):7400,phantomdb-b-0.$(DOMAIN):7400,phantomdb-c-0.$(DOMAIN):7400
      # Kubernetes would replace a pod in every zone at once. ../rollout.yaml takes turns.
      - {op: add, path: /spec/updateStrategy, value: {type: OnDelete, rollingUpdate: null}}
