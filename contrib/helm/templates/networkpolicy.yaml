{{- $name := include "etcdkit.name" . -}}
{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $name }}}
spec:
  podSelector: {matchLabels: {app: {{ $name }}}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector: {matchLabels: {app: {{ $name }}}}
    - ports: [{port: 2379}]
      from:
        - podSelector: {matchLabels: {app: {{ $name }}}}  # a member joins through this port
        {{- if .Values.backup.claim }}
        - podSelector: {matchLabels: {app: {{ $name }}-backup}}
        {{- end }}
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
    - ports: [{port: 2381}]  # only metrics and health checks
{{- end }}
