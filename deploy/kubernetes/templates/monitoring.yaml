{{- $name := include "metastore.name" . }}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "metastore.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{- include "metastore.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: "{{ .Release.Namespace }}/{{ $name }}" }
        # A pod keeps its name when it is re-created, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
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
