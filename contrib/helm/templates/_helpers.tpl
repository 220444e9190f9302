{{/* The alerts find a job by the word etcd. It also sets these objects apart from those of a parent chart. */}}
{{- define "etcdkit.name" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else }}
{{- .Release.Name }}{{ if not (contains "etcd" .Release.Name) }}-etcd{{ end }}
{{- end }}
{{- end }}

{{- define "etcdkit.scheme" -}}
{{ if .Values.tlsSecret }}https{{ else }}http{{ end }}
{{- end }}

{{- define "etcdkit.clientUrl" -}}
{{ include "etcdkit.scheme" . }}://{{ include "etcdkit.name" . }}-client.{{ .Release.Namespace }}.svc:2379
{{- end }}

{{/* Not empty if the pods record the cluster's first start, because no flag gives its state. */}}
{{- define "etcdkit.recordsStart" -}}
{{ if not (get .Values.flags "initial-cluster-state") }}true{{ end }}
{{- end }}

{{/* The rest is common to the pods of the members and of the backups. */}}
{{- define "etcdkit.podMetadata" -}}
labels:
  app: {{ .app }}
  {{- with .Values.podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "etcdkit.pod" -}}
enableServiceLinks: false  # their variables begin with ETCD_
securityContext:
  runAsNonRoot: true
  {{- if not .Values.omitUserId }}
  runAsUser: 999  # the image's user etcdkit
  runAsGroup: 999
  fsGroup: 999
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.placement.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.placement.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "etcdkit.image" -}}
image: {{ required "set image.name to your build of contrib/Containerfile" .Values.image.name }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true
{{- end }}

{{- define "etcdkit.container" -}}
{{ include "etcdkit.image" . }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  {{- if .Values.tlsSecret }}
  - {name: tls, mountPath: /secrets/tls}
  {{- end }}
  {{- if .Values.passwordSecret }}
  - {name: root, mountPath: /secrets/root}
  {{- end }}
{{- end }}

{{/* With `items`, a pod whose Secret lacks a key does not start, and its events name the key. */}}
{{- define "etcdkit.volumes" -}}
- {name: tmp, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
{{- with .Values.tlsSecret }}
- name: tls
  secret:
    secretName: {{ quote . }}
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
{{- end }}
{{- with .Values.passwordSecret }}
- name: root
  secret:
    secretName: {{ quote . }}
    items: [{key: password, path: password}]
{{- end }}
{{- end }}

{{- define "etcdkit.etcdctlTls" -}}
- {name: ETCDCTL_CACERT, value: /secrets/tls/ca.crt}
- {name: ETCDCTL_CERT, value: /secrets/tls/tls.crt}
- {name: ETCDCTL_KEY, value: /secrets/tls/tls.key}
{{- end }}
