#!/usr/bin/env bash
# Renders contrib/kubernetes from the chart in contrib/helm. Run it after a change of the chart or of the alerts.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:$PWD/.clients/helm/bin
# Not a link, which would break in a copy of the chart.
cp contrib/prometheus/alerts.yml contrib/helm/files/
for file in networkpolicy.yaml services.yaml state.yaml statefulset.yaml; do
  text=$(helm template etcd contrib/helm --values contrib/kubernetes/values.yaml --show-only "templates/$file")
  sed '1c # Rendered from contrib/helm by tools/render_chart.sh.
    /^# Source:/d; /^$/d; s/ *$//' <<<"$text" >"contrib/kubernetes/$file"
done
