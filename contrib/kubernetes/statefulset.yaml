# Rendered from contrib/helm by tools/render_chart.sh.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: etcd}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: etcd}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  serviceName: etcd
  replicas: 3
  podManagementPolicy: Parallel  # the first start needs all members
  updateStrategy: {type: OnDelete}  # with Parallel, a rolling update can stop a second member while one is down
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      enableServiceLinks: false  # their variables begin with ETCD_
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999  # the image's user etcdkit
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: etcd}}}
      containers:
        - name: etcd
          image: etcdkit
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          args:
            - --auto-join
            - --name=$(POD)
            - --data-dir=/data/etcd
            - --initial-cluster=etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD).etcd:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD).etcd.$(NAMESPACE).svc:2379
          resources:
            requests: {cpu: "250m", memory: 1Gi}
            limits: {memory: 1Gi}
          readinessProbe:  # no liveness probe: a member that waits or catches up does not answer
            httpGet: {path: /readyz, port: 2379}
            # Peers can reach a new pod only when DNS caches have dropped its old address, usually after 30 seconds.
            # Until then, an update or a node drain must not stop the next pod.
            initialDelaySeconds: 40
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:  # the Service drops the pod first, so that its clients reconnect to another one
              exec: {command: [sleep, "5"]}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
