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

{{/* The metadata of an object. The argument is a list of the root context and the suffix of the object's name. */}}
{{- define "metastore.metadata" -}}
name: {{ include "metastore.name" (first .) }}{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "metastore.labels" (first .) | nindent 2 }}
{{- end }}

{{/* "true" if the value force names this revision, and otherwise empty. */}}
{{- define "metastore.isForced" -}}
{{ if eq (toJson .Values.force) (toString .Release.Revision) }}true{{ end }}
{{- end }}

{{/* Whether clients use TLS: "off", "optional" or "required". */}}
{{- define "metastore.clientTls" -}}
{{ .Values.tls.enabled | ternary (.Values.tls.allowPlaintext | ternary "optional" "required") "off" }}
{{- end }}

{{/* The comma-separated client URLs of a host. The argument is a list of the root context and the host. */}}
{{- define "metastore.clientUrls" -}}
{{- $schemes := dict "off" (list "http") "optional" (list "https" "http") "required" (list "https") -}}
{{- range $i, $scheme := get $schemes (include "metastore.clientTls" (first .)) }}{{ if $i }},{{ end }}{{ $scheme }}://{{ last $ }}:2379{{ end -}}
{{- end }}

{{/* The host name of the client service. */}}
{{- define "metastore.clientHost" -}}
{{ include "metastore.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS domain in which each pod has its host name. */}}
{{- define "metastore.podDomain" -}}
{{ include "metastore.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The name of a secret for client TLS. The argument is a list of the root context and "server" or "client". */}}
{{- define "metastore.tlsSecret" -}}
{{- $root := first . -}}
{{ get $root.Values.tls (printf "%sSecret" (last .)) | default (printf "%s-%s-tls" (include "metastore.name" $root) (last .)) }}
{{- end }}

{{/* What issues the peer certificate: "chart", "cert-manager" or "secret". */}}
{{- define "metastore.peerIssuer" -}}
{{ if .Values.peerTls.certManager.enabled }}cert-manager{{ else if .Values.peerTls.secret }}secret{{ else }}chart{{ end }}
{{- end }}

{{- define "metastore.peerSecret" -}}
{{- if eq (include "metastore.peerIssuer" .) "chart" -}}
{{ include "metastore.name" . }}-peer-tls-{{ int .Values.peerTls.generation }}
{{- else -}}
{{ .Values.peerTls.secret | default (printf "%s-peer-tls" (include "metastore.name" .)) }}
{{- end -}}
{{- end }}

{{/* The settings that no upgrade can change, by the annotation of the volume claims that records them. */}}
{{- define "metastore.fixedSettings" -}}
metastore/storage.engine: {{ .Values.storage.engine }}
metastore/clusterDomain: {{ quote .Values.clusterDomain }}
metastore/peerTls: {{ include "metastore.peerIssuer" . }}
{{- end }}

{{/* A member's volume claim. The argument is a list of the root context, the claim's name and further annotations. */}}
{{- define "metastore.dataClaim" -}}
{{- $root := first . -}}
metadata:
  name: {{ index . 1 }}
  labels: {{- include "metastore.selector" $root | nindent 4 }}
  annotations: {{ merge (include "metastore.fixedSettings" $root | fromYaml) (last .) | toJson }}
spec: {{- include "metastore.claimSpec" (list $root $root.Values.storage.size) | nindent 2 }}
{{- end }}

{{/* The specification of a volume claim. The argument is a list of the root context and the size. */}}
{{- define "metastore.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with (first .).Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ last . }}
{{- end }}

{{/*
The settings that all pods share. No pod has an emptyDir volume, because `kubectl drain` would then refuse to evict it.
*/}}
{{- define "metastore.podSettings" -}}
automountServiceAccountToken: false
# A service named "metastore" would otherwise set METASTORE_PORT, which is a server flag.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "metastore.name" .) "") }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "metastore.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- end }}

{{/* The environment with which the CLI connects through the client service. */}}
{{- define "metastore.cliEnv" -}}
- { name: METASTORE_ENDPOINTS, value: "{{ include "metastore.clientUrls" (list . (include "metastore.clientHost" .)) }}" }
{{- include "metastore.cliCredentials" . }}
{{- end }}

{{/* The CLI's credentials as environment variables. The next two templates provide their files. */}}
{{- define "metastore.cliCredentials" -}}
{{- if .Values.tls.enabled }}
- { name: METASTORE_CACERT, value: /etc/metastore/client/ca.crt }
- { name: METASTORE_CERT, value: /etc/metastore/client/tls.crt }
- { name: METASTORE_KEY, value: /etc/metastore/client/tls.key }
{{- end }}
{{- end }}

{{- define "metastore.cliMounts" -}}
{{- if .Values.tls.enabled -}}
- { name: client-tls, mountPath: /etc/metastore/client, readOnly: true }
{{- end }}
{{- end }}

{{- define "metastore.cliVolumes" -}}
{{- if .Values.tls.enabled -}}
- name: client-tls
  secret: { secretName: {{ include "metastore.tlsSecret" (list . "client") | quote }} }
{{- end }}
{{- end }}

{{/*
The start of a hook's Job, up to the containers of its pod. The argument has the keys root, name, events and weight,
and optionally deadlineSeconds and retries.
*/}}
{{- define "metastore.hookJob" -}}
{{- $root := .root -}}
{{- /* Helm runs the first hooks before it creates the chart's service account. */ -}}
{{- $values := deepCopy $root.Values -}}
{{- if and $values.serviceAccount.create (hasPrefix "pre-" .events) }}{{ $_ := set $values "serviceAccount" (dict "create" false) }}{{ end -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "metastore.metadata" (list $root (print "-" .name)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-weight: {{ quote .weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: {{ .retries | default 0 }}
  ttlSecondsAfterFinished: 86400
  {{- with .deadlineSeconds }}
  activeDeadlineSeconds: {{ int . }}
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "metastore.labels" $root | nindent 8 }}
        app.kubernetes.io/component: hook
      annotations: {{ toJson $values.hooks.podAnnotations }}
    spec:
      {{- include "metastore.podSettings" (dict "Values" $values "Release" $root.Release) | nindent 6 }}
      restartPolicy: Never
{{- end }}
