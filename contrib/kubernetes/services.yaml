# Rendered from contrib/helm by tools/render_chart.sh.
# Gives each pod its name, such as etcd-0.etcd.
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # members must find each other, and themselves, before they are ready
  selector: {app: etcd}
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
---
# The address for clients. It leads only to ready pods.
apiVersion: v1
kind: Service
metadata: {name: etcd-client}
spec:
  selector: {app: etcd}
  ports: [{name: client, port: 2379}]
