{{- if .Values.networkPolicy.enabled }}
{{- $members := include "metastore.selector" (list . "member") | fromYaml }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "metastore.metadata" (list . "") | nindent 2 }}
spec:
  podSelector: { matchLabels: {{ toJson $members }} }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2380 }]
      from:
        - podSelector: { matchLabels: {{ toJson $members }} }
    - ports: [{ port: 2379 }]
      from:
        # The release's own pods are the members, the hooks, the backups and the archiver.
        - podSelector: { matchLabels: {{ omit $members "app.kubernetes.io/component" | toJson }} }
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
    - ports: [{ port: 2381 }]
      {{- with .Values.networkPolicy.metrics }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
