{{/* The name of the release's objects. Kubernetes limits the names of CronJobs and StatefulSets to 52 characters. */}}
{{- define "metastore.name" -}}
{{- $name := contains "metastore" .Release.Name | ternary .Release.Name (printf "%s-metastore" .Release.Name) -}}
{{- if gt (len $name) 45 }}{{ fail (printf "the name %s is longer than 45 characters; use a shorter release name" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{/* The labels that select the members' pods. */}}
{{- define "metastore.selector" -}}
app.kubernetes.io/name: metastore
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: member
{{- end }}

{{- define "metastore.labels" -}}
app.kubernetes.io/name: metastore
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "metastore.scheme" -}}
{{ .Values.tls.enabled | ternary "https" "http" }}
{{- end }}

{{/* The host name of the client service. */}}
{{- define "metastore.clientHost" -}}
{{ include "metastore.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS domain in which each pod has its host name. */}}
{{- define "metastore.podDomain" -}}
{{ include "metastore.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The name of a TLS secret. The argument is a list of the root context and "server", "peer" or "client". */}}
{{- define "metastore.tlsSecret" -}}
{{- $root := first . -}}
{{ get $root.Values.tls (printf "%sSecret" (last .)) | default (printf "%s-%s-tls" (include "metastore.name" $root) (last .)) }}
{{- end }}

{{/* The settings that the members' pods and the backup pods share. */}}
{{- define "metastore.podSettings" -}}
automountServiceAccountToken: false
# A service named "metastore" would otherwise set METASTORE_PORT, which is a server flag.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "metastore.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- end }}

{{/* The environment with which the CLI connects to the cluster. The next two templates provide its files. */}}
{{- define "metastore.cliEnv" -}}
- name: METASTORE_ENDPOINTS
  value: {{ include "metastore.scheme" . }}://{{ include "metastore.clientHost" . }}:2379
{{- if .Values.tls.enabled }}
- { name: METASTORE_CACERT, value: /etc/metastore/client/ca.crt }
- { name: METASTORE_CERT, value: /etc/metastore/client/tls.crt }
- { name: METASTORE_KEY, value: /etc/metastore/client/tls.key }
{{- end }}
{{- if .Values.auth.enabled }}
- { name: METASTORE_USER, value: root }
- name: METASTORE_PASSWORD
  valueFrom:
    secretKeyRef: { name: {{ quote .Values.auth.rootPasswordSecret }}, key: password }
{{- end }}
{{- end }}

{{- define "metastore.cliMounts" -}}
- { name: tmp, mountPath: /tmp }
{{- if .Values.tls.enabled }}
- { name: client-tls, mountPath: /etc/metastore/client, readOnly: true }
{{- end }}
{{- end }}

{{- define "metastore.cliVolumes" -}}
- { name: tmp, emptyDir: {} }
{{- if .Values.tls.enabled }}
- name: client-tls
  secret: { secretName: {{ include "metastore.tlsSecret" (list . "client") | quote }} }
{{- end }}
{{- end }}
