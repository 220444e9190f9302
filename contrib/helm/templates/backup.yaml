{{- $name := include "etcdkit.name" . -}}
{{- if .Values.backup.claim -}}
{{- $seconds := toDate "2006Z07" "1970Z" | mustDateModify .Values.backup.every | unixEpoch -}}
# Not a CronJob: archives can be copied only out of a pod that runs.
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}-backup}
spec:
  strategy: {type: Recreate}  # a folder has one archiver
  selector: {matchLabels: {app: {{ $name }}-backup}}
  template:
    metadata:
      {{- include "etcdkit.podMetadata" (dict "app" (print $name "-backup") "Values" .Values) | nindent 6 }}
    spec:
      {{- include "etcdkit.pod" . | nindent 6 }}
      automountServiceAccountToken: false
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
              mkdir -p /tmp/metrics  # not on the archives' volume, which may be full or read-only
              {{- if .Values.passwordSecret }}
              password=$(python -c 'import sys; from etcdkit.base.password_file import read_password
              sys.stdout.buffer.write(read_password(sys.argv[1]))' /secrets/root/password | tr -d '\r')
              export ETCDCTL_USER="root:$password"
              {{- end }}
              exec etcdctl snapshot save --every={{ .Values.backup.every }} --keep={{ int .Values.backup.keep }} \
                {{- if .Values.backup.allowMissingV2 }}
                --allow-missing-v2 \
                {{- end }}
                --metrics-file=/tmp/metrics/backup.txt /data/{{ $name }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: {{ .Values.resources.memory }}}
          readinessProbe:
            exec:
              command:
                - sh
                - -ec
                - |
                  seconds={{ $seconds }}  # before its first attempt, the pod is ready if none is due
                  if [ -e /tmp/metrics/backup.txt ]; then
                    grep -q "^etcd_backup_last_attempt_successful.* 1$" /tmp/metrics/backup.txt
                    seconds={{ add (mul 2 $seconds) 3600 }}  # an attempt that hangs shows only in the archives' age
                  fi
                  find /data/{{ $name }} -name "*.db" -newermt "$seconds seconds ago" | grep -q .
            timeoutSeconds: 5
        {{- if .Values.prometheus.monitor }}
        - name: metrics
          {{- include "etcdkit.image" . | nindent 10 }}
          volumeMounts: [{name: tmp, mountPath: /tmp, readOnly: true}]
          command: [sh, -c, "trap exit TERM; python -m http.server --directory /tmp/metrics 2381 & wait $!"]
          ports: [{name: metrics, containerPort: 2381}]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 64Mi}
        {{- end }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claim }}}}
        {{- include "etcdkit.volumes" . | nindent 8 }}
{{- end }}
