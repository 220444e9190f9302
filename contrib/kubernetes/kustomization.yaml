# Three members: kubectl apply -k contrib/kubernetes. See README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [networkpolicy.yaml, services.yaml, state.yaml, statefulset.yaml]
images:
  - name: etcdkit
    newName: registry.example.com/etcdkit  # your build of contrib/Containerfile
    newTag: "1"
