{{- if .Values.serviceAccount.create }}
# The pods do not use the Kubernetes API, so the account has no permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata := include "metastore.metadata" (list . "") | fromYaml }}
  {{- set $metadata "name" (.Values.serviceAccount.name | default $metadata.name) | toYaml | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}
