{{- $labels := "{app.kubernetes.io/name: etcd, app.kubernetes.io/instance: etcd}" }}
apiVersion: v1
kind: Service
metadata: {name: etcd-headless}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {{ $labels }}}
---
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec: {ports: [{port: 2379}], selector: {{ $labels }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  serviceName: etcd-headless
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata: {labels: {{ $labels }}}
    spec:
      enableServiceLinks: false
      securityContext: {runAsUser: 1001, runAsGroup: 1001, fsGroup: 1001}
      containers:
        - name: etcd
          image: {{ .Values.image }}
          imagePullPolicy: Never
          env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          command:
            - /upstream/etcd
            - --name=$(POD)
            - --data-dir=/bitnami/etcd/data
            - --initial-cluster={{ range until 3 }}etcd-{{ . }}=http://etcd-{{ . }}.etcd-headless:2380,{{ end }}
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD).etcd-headless:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD).etcd-headless:2379
          readinessProbe: {httpGet: {path: /readyz, port: 2379}, periodSeconds: 3, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /bitnami/etcd}, {name: programs, mountPath: /upstream, readOnly: true}]
      volumes: [{name: programs, hostPath: {path: {{ .Values.programs }}}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
