{{- $name := print (include "etcdkit.name" .) "-state" -}}
{{- if include "etcdkit.recordsStart" . -}}
# The first ready pod writes here that the cluster exists. An upgrade keeps that key, because it is not in this file.
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}}
rules: [{apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}], verbs: [patch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
{{- end }}
