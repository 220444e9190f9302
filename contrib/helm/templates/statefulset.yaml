{{- $name := include "etcdkit.name" . -}}
{{- $scheme := include "etcdkit.scheme" . -}}
{{- $recordsStart := include "etcdkit.recordsStart" . -}}
{{- $readyPort := ternary 2381 2379 (eq $scheme "https") -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: {{ $name }}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, annotations: {etcdkit/chart: {{ quote .Chart.Name }}}}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.members }}
  podManagementPolicy: Parallel  # the first start needs all members
  updateStrategy: {type: OnDelete}  # with Parallel, a rolling update can stop a second member while one is down
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      {{- include "etcdkit.podMetadata" (dict "app" $name "Values" .Values) | nindent 6 }}
    spec:
      {{- include "etcdkit.pod" . | nindent 6 }}
      {{- if $recordsStart }}
      serviceAccountName: {{ $name }}-state  # it may only write the ConfigMap of that name
      serviceAccount: {{ $name }}-state  # the API fills in this alias, and would keep it after the account is deleted
      automountServiceAccountToken: true  # a take-over keeps each field that is not set here
      {{- else }}
      automountServiceAccountToken: false
      {{- end }}
      {{- with .Values.placement.spreadBy }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: {{ . }}, labelSelector: {matchLabels: {app: {{ $name }}}}}
      {{- end }}
      containers:
        - name: etcd
          {{- include "etcdkit.container" . | nindent 10 }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            {{- if or .Values.networkPolicy.enabled .Values.open }}
            - {name: ETCD_TRUST_PEER_NETWORK, value: "true"}
            {{- end }}
            {{- if $recordsStart }}
            - name: RECORDED_STATE
              valueFrom: {configMapKeyRef: {name: {{ $name }}-state, key: initial-cluster-state, optional: true}}
            {{- end }}
            {{- if .Values.tlsSecret }}
            - {name: ETCDCTL_ENDPOINTS, value: "https://$(POD).{{ $name }}.$(NAMESPACE).svc:2379"}
            {{- include "etcdkit.etcdctlTls" . | nindent 12 }}
            {{- end }}
          {{- if .Values.stopped }}
            # A restore needs these, so it fails in a pod that runs a member.
            - {name: PEER_URL, value: "{{ $scheme }}://$(POD).{{ $name }}:2380"}
            - {name: MEMBERS, value: "{{ include "etcdkit.initialCluster" . }}"}
          command:
            - sh
            - -c
            - |
              echo "No member runs here, because of stopped=true. To start it, set stopped=false, and delete this pod."
              trap exit TERM; sleep infinity & wait
            - stopped
          {{- else }}
          command:
            - python
            - -c
            - |
              {{- .Files.Get "files/start_member.py" | trim | nindent 14 }}
          {{- end }}
          args:
            {{- include "etcdkit.flags" . | nindent 12 }}
            {{- /* Without enable-v2, this flag would end a served v2 API. */}}
            {{- $hasV2Flag := ne (get .Values.flags "enable-v2" | toString) "" }}
            {{- if and .Values.passwordSecret $hasV2Flag (not (get .Values.flags "initial-root-password-file")) }}
            - --initial-root-password-file=/secrets/root/password
            {{- end }}
          {{- if .Values.prometheus.monitor }}
          ports: [{name: metrics, containerPort: 2381}]
          {{- end }}
          resources:
            requests: {cpu: {{ quote .Values.resources.cpu }}, memory: {{ .Values.resources.memory }}}
            limits: {memory: {{ .Values.resources.memory }}}
          {{- if and (or $recordsStart .Values.passwordSecret) (not .Values.stopped) }}
          startupProbe:  # until it succeeds, the pod is not ready
            exec:
              command:
                - sh
                - -c
                - |
                  {{- if $recordsStart }}
                  python - {{ $name }}-state {{ $readyPort }} <<'END' || exit
                  {{- .Files.Get "files/record_start.py" | trim | nindent 18 }}
                  END
                  {{- end }}
                {{- if .Values.passwordSecret }}
                  {{- .Files.Get "files/enable-auth.sh" | trim | nindent 18 }}
                - enable-auth
                - {{ $scheme }}://127.0.0.1:2379
                - /secrets/root/password
                {{- end }}
            periodSeconds: 5
            timeoutSeconds: 60
            failureThreshold: 1000000  # a member that waits or catches up must not be restarted
          {{- end }}
          readinessProbe:  # no liveness probe: a member that waits or catches up does not answer
            httpGet: {path: /readyz, port: {{ $readyPort }}}
            # Peers can reach a new pod only when DNS caches have dropped its old address, usually after 30 seconds.
            # Until then, an update or a node drain must not stop the next pod.
            initialDelaySeconds: {{ if eq (int .Values.members) 1 }}0{{ else }}40{{ end }}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:  # the Service drops the pod first, so that its clients reconnect to another one
              exec: {command: [sleep, "5"]}
      volumes:
        {{- include "etcdkit.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
