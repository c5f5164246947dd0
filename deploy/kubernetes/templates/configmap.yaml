{{- $name := include "metastore.name" . -}}
# The pods read "hosts" and "bootstrap" from files, so that changing these values does not restart the members.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "metastore.labels" . | nindent 4 }}
data:
  bootstrap: {{ quote .Values.bootstrap }}
  hosts: |
    {{- range until (int .Values.replicas) }}
    {{ $name }}-{{ . }}.{{ include "metastore.podDomain" $ }}
    {{- end }}
  start.sh: | {{- .Files.Get "files/start.sh" | nindent 4 }}
  empty-volume.mjs: | {{- .Files.Get "files/empty-volume.mjs" | nindent 4 }}
