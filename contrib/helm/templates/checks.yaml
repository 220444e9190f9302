{{- /* Refuses what the schema cannot see. It renders nothing. */}}
{{- $name := include "etcdkit.name" . }}

{{- /* Kubernetes adds 11 characters to the name, for a label of at most 63. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
  {{- fail (printf "the name %s must begin with a letter, and have no dot and at most 52 characters" $name) }}
{{- end }}

{{- range keys .Values.flags }}
  {{- $isFixed := regexMatch (printf "(?m)^- --%s(=|$)" .) (include "etcdkit.fixedFlags" $) }}
  {{- if or $isFixed (has . (list "config-file" "force-new-cluster" "wal-dir")) }}
    {{- fail (printf "flags.%s conflicts with the flags that the chart sets" .) }}
  {{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $old := join " " (first .spec.template.spec.containers).args }}
  {{- $new := include "etcdkit.flags" $ | fromYamlArray | join " " }}

  {{- /* This also keeps the default flags from compacting a cluster that was made from contrib/kubernetes. */}}
  {{- $token := "--initial-cluster-token=\\S+" }}
  {{- if ne (regexFind $token $old) (regexFind $token $new) }}
    {{- fail "the cluster has another initial-cluster-token; if it was made from contrib/kubernetes, pass that folder's values.yaml" }}
  {{- end }}

  {{- if not $.Values.stopped }}
    {{- if ne (contains "peer-urls=https:" $old) (contains "peer-urls=https:" $new) }}
      {{- fail "adding or removing tlsSecret changes the peer URLs, and needs a restore; see docs/deploy/helm.md" }}
    {{- end }}
    {{- if le (mul 2 $.Values.members) (int64 .spec.replicas) }}
      {{- fail "so few members are no quorum of this cluster, and need a restore; see docs/deploy/helm.md" }}
    {{- end }}

    {{- /* After a restore, the volumes of dropped members could start the old cluster beside the new one. */}}
    {{- if has "stopped" (first .spec.template.spec.containers).command }}
      {{- range untilStep (int $.Values.members) 5 1 }}
        {{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}
          {{- fail (printf "the claim %s belongs to a dropped member: delete it first; see docs/deploy/helm.md" .metadata.name) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
