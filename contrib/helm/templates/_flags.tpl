{{- define "etcdkit.initialCluster" }}
{{- $name := include "etcdkit.name" . }}
{{- range until (int .Values.members) }}
{{- if . }},{{ end }}{{ $name }}-{{ . }}={{ include "etcdkit.scheme" $ }}://{{ $name }}-{{ . }}.{{ $name }}:2380
{{- end }}
{{- end }}

{{/* The flags on which the other objects rely, so `flags` cannot replace them. */}}
{{- define "etcdkit.fixedFlags" }}
{{- $name := include "etcdkit.name" . }}
{{- $scheme := include "etcdkit.scheme" . -}}
- --auto-join
- --name=$(POD)
- --data-dir=/data/etcd
- --initial-cluster={{ include "etcdkit.initialCluster" . }}
- --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
- --initial-advertise-peer-urls={{ $scheme }}://$(POD).{{ $name }}:2380
- --listen-client-urls={{ $scheme }}://0.0.0.0:2379
- --advertise-client-urls={{ $scheme }}://$(POD).{{ $name }}.$(NAMESPACE).svc:2379
{{- if or .Values.tlsSecret .Values.prometheus.monitor }}
- --listen-metrics-urls=http://0.0.0.0:2381
{{- end }}
{{- if .Values.tlsSecret }}
- --cert-file=/secrets/tls/tls.crt
- --key-file=/secrets/tls/tls.key
- --auto-join-trusted-ca-file=/secrets/tls/ca.crt
- --peer-cert-file=/secrets/tls/tls.crt
- --peer-key-file=/secrets/tls/tls.key
- --peer-trusted-ca-file=/secrets/tls/ca.crt
- --peer-client-cert-auth
# The CA may also sign for others. The name identifies a member; its address cannot, because DNS lags behind new pods.
- --peer-cert-allowed-hostname={{ $name }}-0.{{ $name }}.$(NAMESPACE).svc
- --peer-skip-client-san-verification
{{- end }}
{{- if .Values.passwordSecret }}
- --auto-join-user=root
- --auto-join-password-file=/secrets/root/password
{{- end }}
{{- end }}

{{- define "etcdkit.flags" }}
{{- include "etcdkit.fixedFlags" . }}
{{- if not (hasKey .Values.flags "initial-cluster-token") }}
- --initial-cluster-token={{ include "etcdkit.name" . }}.{{ .Release.Namespace }}
{{- end }}
{{- range $flag, $value := .Values.flags }}
{{- /* Without toJson, a large number would get an exponent. */}}
{{- with ternary $value (toJson $value) (kindIs "string" $value) }}
- {{ printf "--%s=%s" $flag . | quote }}
{{- end }}
{{- end }}
{{- end }}
