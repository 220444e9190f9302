# Rendered from contrib/helm by tools/render_chart.sh.
apiVersion: v1
kind: ServiceAccount
metadata: {name: etcd-state}
---
# The first ready pod writes here that the cluster exists. An upgrade keeps that key, because it is not in this file.
apiVersion: v1
kind: ConfigMap
metadata: {name: etcd-state}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: etcd-state}
rules: [{apiGroups: [""], resources: [configmaps], resourceNames: [etcd-state], verbs: [patch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: etcd-state}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: etcd-state}
subjects: [{kind: ServiceAccount, name: etcd-state}]
