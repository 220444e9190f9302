{{- $name := include "etcdkit.name" . -}}
{{- if .Values.backup.claim -}}
# Not a CronJob: archives can be copied only out of a pod that runs.
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}-backup}
spec:
  strategy: {type: Recreate}  # a folder has one archiver
  selector: {matchLabels: {app: {{ $name }}-backup}}
  template:
    metadata: {labels: {app: {{ $name }}-backup}}
    spec:
      {{- include "etcdkit.pod" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "etcdkit.container" . | nindent 10 }}
          env:
            - {name: ETCDCTL_ENDPOINTS, value: "{{ include "etcdkit.clientUrl" . }}"}
            - {name: ETCDCTL_DIAL_TIMEOUT, value: 30s}  # on a busy node, TLS and the login need more than the default
            {{- if .Values.tlsSecret }}
            {{- include "etcdkit.etcdctlTls" . | nindent 12 }}
            {{- end }}
          command:
            - sh
            - -c
            - |
              {{- if .Values.passwordSecret }}
              export ETCDCTL_USER="root:$(head -n 1 /secrets/root/password | tr -d '\r' | sed 's/^\xef\xbb\xbf//')"
              {{- end }}
              exec etcdctl snapshot save --every={{ .Values.backup.every }} --keep={{ int .Values.backup.keep }} /data/{{ $name }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: {{ .Values.resources.memory }}}
          readinessProbe:
            exec: {command: [grep, -q, "^etcd_backup_last_attempt_successful 1", /data/{{ $name }}/etcd_backup.prom]}
            timeoutSeconds: 5
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claim }}}}
        {{- include "etcdkit.volumes" . | nindent 8 }}
{{- end }}
