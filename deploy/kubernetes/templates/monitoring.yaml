{{- $name := include "metastore.name" . }}
{{- if .Values.serviceMonitor.enabled }}
{{- $jobs := dict "member" $name }}
{{- if .Values.archive.enabled }}{{ $_ := set $jobs "archiver" (print $name "-archiver") }}{{ end }}
{{- range $component, $job := $jobs }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ merge (include "metastore.labels" $ | fromYaml) $.Values.serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{ set (include "metastore.selector" $ | fromYaml) "app.kubernetes.io/component" $component | toJson }}
  endpoints:
    - port: metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: "{{ $.Release.Namespace }}/{{ $job }}" }
        # A member's pod keeps its name when it is re-created, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "metastore.labels" . | fromYaml) .Values.prometheusRule.labels | toJson }}
{{- /* files/alerts.yaml is a link to deploy/prometheus/alerts.yaml. Each release has a job label of its own. */}}
{{- $rules := .Files.Get "files/alerts.yaml" | replace `job="metastore` (printf `job="%s/%s` .Release.Namespace $name) }}
spec: {{- $rules | replace "runbook_url: " (print "runbook_url: " .Values.prometheusRule.runbookBaseUrl) | nindent 2 }}
{{- end }}
