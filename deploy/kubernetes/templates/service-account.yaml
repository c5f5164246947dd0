{{- if .Values.serviceAccount.create }}
# The pods do not use the Kubernetes API, so the account has no permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Values.serviceAccount.name | default (include "metastore.name" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "metastore.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}
