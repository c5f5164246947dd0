{{- /* Fewer than three members tolerate no failure, so a budget could only block every node drain. */ -}}
{{- if ge (int .Values.replicas) 3 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "metastore.metadata" (list . "") | nindent 2 }}
spec:
  # maxUnavailable would follow `kubectl scale`, which deletes pods without removing their members.
  minAvailable: {{ sub .Values.replicas 1 }}
  selector:
    matchLabels: {{- include "metastore.selector" (list . "member") | nindent 6 }}
{{- end }}
