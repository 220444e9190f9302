{{- $name := include "etcdkit.name" . -}}
{{- if .Values.prometheus.monitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ $name }}, labels: {{ toJson .Values.prometheus.labels }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        {{- if not (contains "etcd" $name) }}
        - {action: replace, replacement: {{ .Release.Namespace }}/{{ $name }}-etcd, targetLabel: job}  # the alerts need the word
        {{- end }}
{{- if .Values.backup.claim }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ $name }}-backup, labels: {{ toJson .Values.prometheus.labels }}}
spec:
  selector: {matchLabels: {app: {{ $name }}-backup}}
  podMetricsEndpoints:
    - port: metrics
      path: /backup.txt
      relabelings:
        # With the word etcd in the job, the alerts would count this pod as a member.
        - {action: replace, replacement: backup, targetLabel: job}
        - {action: replace, replacement: {{ .Release.Namespace }}/{{ $name }}, targetLabel: instance}
{{- end }}
{{- end }}
{{- if .Values.prometheus.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, labels: {{ toJson .Values.prometheus.labels }}}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
