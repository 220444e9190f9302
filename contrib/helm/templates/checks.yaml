{{- /* Refuses what the schema cannot see. It renders nothing. */}}
{{- $name := include "etcdkit.name" . }}

{{- /* Kubernetes adds 11 characters to the name, for a label of at most 63. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
  {{- fail (printf "the name %s must begin with a letter, and have no dot and at most 52 characters" $name) }}
{{- end }}

{{- range keys .Values.flags }}
  {{- $isFixed := regexMatch (printf "(?m)^- --%s(=|$)" .) (include "etcdkit.fixedFlags" $) }}
  {{- if or $isFixed (has . (list "config-file" "force-new-cluster" "trust-peer-network" "wal-dir")) }}
    {{- fail (printf "flags.%s conflicts with the flags that the chart sets" .) }}
  {{- end }}
{{- end }}

{{- $needsCertificate := eq (get .Values.flags "client-cert-auth" | toString) "true" }}
{{- if and $needsCertificate (not (and .Values.tlsSecret (get .Values.flags "trusted-ca-file"))) }}
  {{- fail "flags.client-cert-auth needs tlsSecret and flags.trusted-ca-file, such as /secrets/tls/ca.crt" }}
{{- end }}

{{- if hasKey (.Values.podLabels | default dict) "app" }}
  {{- fail "podLabels.app conflicts with the label by which the chart selects its pods" }}
{{- end }}

{{- /* The alias is not in the name, which installed releases must keep. All subcharts share the map .Release. */}}
{{- $owner := print "etcdkit/" $name }}
{{- with get .Release $owner }}
  {{- fail (printf "the subcharts %s and %s both have the name %s: set fullnameOverride for the new one" . $.Chart.Name $name) }}
{{- end }}
{{- $_ := set .Release $owner .Chart.Name }}

{{- /* Claims from this number on are refused: they could start an old cluster beside the new one. */}}
{{- $firstDropped := 5 }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $old := join " " (first .spec.template.spec.containers).args }}
  {{- $new := include "etcdkit.flags" $ | fromYamlArray | join " " }}

  {{- if ne (dig "matchLabels" "app" "" .spec.selector) $name }}
    {{- fail (printf "the StatefulSet %s is of another chart; see \"From Bitnami's chart\" in docs/deploy/helm.md" $name) }}
  {{- end }}

  {{- /* This also keeps the default flags from compacting a cluster that was made from contrib/kubernetes. */}}
  {{- $token := "--initial-cluster-token=\\S+" }}
  {{- if ne (regexFind $token $old) (regexFind $token $new) }}
    {{- fail "the cluster has another initial-cluster-token; if it was made from contrib/kubernetes, pass that folder's values.yaml" }}
  {{- end }}

  {{- if not $.Values.stopped }}
    {{- $advice := printf "see \"Planned restore\" in docs/deploy/helm.md. If the cluster has no data yet, uninstall it, run `kubectl delete pvc -l app=%s`, and install again" $name }}
    {{- if ne (contains "peer-urls=https:" $old) (contains "peer-urls=https:" $new) }}
      {{- fail (print "adding or removing tlsSecret changes the peer URLs, and needs a restore; " $advice) }}
    {{- end }}
    {{- if le (mul 2 $.Values.members) (int64 .spec.replicas) }}
      {{- fail (print "so few members are no quorum of this cluster, and need a restore; " $advice) }}
    {{- end }}
    {{- if has "stopped" (first .spec.template.spec.containers).command }}
      {{- $firstDropped = min $.Values.members (.spec.replicas | default $.Values.members) }}
    {{- end }}
  {{- end }}
{{- else }}
  {{- if not .Values.stopped }}
    {{- $firstDropped = .Values.members }}
  {{- end }}

  {{- /* Under a new name, an empty cluster would replace the release's own. Chart 0.1.0 has set no annotation. */}}
  {{- if .Release.IsUpgrade }}
    {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
      {{- $isOfRelease := eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name }}
      {{- $isOfChart := eq (dig "annotations" "etcdkit/chart" $.Chart.Name .metadata) $.Chart.Name }}
      {{- if and $isOfRelease $isOfChart (has "--auto-join" (first .spec.template.spec.containers).args) }}
        {{- fail (printf "the cluster %s cannot be renamed to %s: correct fullnameOverride. To add a second cluster, first upgrade without it" .metadata.name $name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range untilStep (int $firstDropped) 5 1 }}
  {{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}
    {{- fail (printf "the claim %s belongs to a dropped member. Delete it only if its cluster was restored or given up; otherwise see \"Old claims\" in docs/deploy/helm.md" .metadata.name) }}
  {{- end }}
{{- end }}

{{- /* Last, because the advice above may bring a network policy. */}}
{{- $hasLogin := or .Values.passwordSecret $needsCertificate }}
{{- if not (or (and .Values.tlsSecret $hasLogin) .Values.networkPolicy.enabled .Values.open) }}
  {{- fail "any pod could read and write all keys. Set both tlsSecret and passwordSecret, or networkPolicy.enabled=true, or accept that with open=true; see \"Access\" in docs/deploy/helm.md" }}
{{- end }}
