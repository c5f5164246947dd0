{{- $name := include "metastore.name" . }}
{{- if .Values.serviceMonitor.enabled }}
{{- $jobs := dict "member" "" }}
{{- if .Values.archive.enabled }}{{ $_ := set $jobs "archiver" "-archiver" }}{{ end }}
{{- range $component, $suffix := $jobs }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "metastore.metadata" (list $ $suffix $.Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "metastore.selector" (list $ $component) | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: "{{ $.Release.Namespace }}/{{ $name }}{{ $suffix }}" }
        # A member's pod keeps its name when it is re-created, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "metastore.metadata" (list . "" .Values.prometheusRule.labels) | nindent 2 }}
{{- /* Each release has a job label of its own. */}}
{{- $rules := .Files.Get "files/alerts.yaml" | replace `job="metastore` (printf `job="%s/%s` .Release.Namespace $name) }}
spec: {{- $rules | replace "runbook_url: " (print "runbook_url: " .Values.prometheusRule.runbookBaseUrl) | nindent 2 }}
{{- end }}
