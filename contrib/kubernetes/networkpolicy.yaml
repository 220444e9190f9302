# Rendered from contrib/helm by tools/render_chart.sh.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: etcd}
spec:
  podSelector: {matchLabels: {app: etcd}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector: {matchLabels: {app: etcd}}
    - ports: [{port: 2379}]
      from:
        - podSelector: {matchLabels: {app: etcd}}  # a member joins through this port
        - {"podSelector":{"matchLabels":{"etcd-client":"true"}}}
    - ports: [{port: 2381}]  # only metrics and health checks
