# README.md explains these values.

image:
  name: ""  # required: your build of contrib/Containerfile, with its tag
  pullPolicy: ""
  pullSecrets: []

fullnameOverride: ""  # it cannot be changed later

members: 3
resources: {cpu: 1, memory: 1Gi}
storage: {size: 10Gi, className: ""}

placement:
  spreadBy: kubernetes.io/hostname
  nodeSelector: {}
  tolerations: []

podLabels: {}
podAnnotations: {}
priorityClassName: ""
omitUserId: false  # for OpenShift, which assigns the user and the groups

# Flags of etcd, without the dashes. An empty string omits a flag.
flags:
  auto-compaction-retention: 1h
  enable-v2: false
  quota-backend-bytes: 1073741824

# Required: both Secrets, or the network policy, or `open`.
tlsSecret: ""  # with the keys tls.crt, tls.key and ca.crt
passwordSecret: ""  # with the key password
networkPolicy: {enabled: false, clients: []}
open: false  # accepts that any pod can read and write all keys

backup: {claim: "", every: 6h, keep: 28, allowMissingV2: false}
prometheus: {monitor: false, alerts: false, labels: {}}

# For a restore: new pods mount their volumes, but run no member.
stopped: false
