# tools/render_chart.sh renders this folder from contrib/helm with these values.
image: {name: etcdkit}
resources: {cpu: 250m}
networkPolicy:
  enabled: true
  clients: [{podSelector: {matchLabels: {etcd-client: "true"}}}]
# Existing clusters run without these flags. With them, they would lose their history, their v2 API and half their quota.
flags:
  auto-compaction-retention: ""
  enable-v2: ""
  initial-cluster-token: ""
  quota-backend-bytes: ""
