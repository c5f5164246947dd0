{{/* The name of the release's objects. Kubernetes limits the names of CronJobs and StatefulSets to 52 characters. */}}
{{- define "metastore.name" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name -}}
{{- $name := .Values.fullnameOverride | default (contains $chart .Release.Name | ternary .Release.Name (print .Release.Name "-" $chart)) -}}
{{- if gt (len $name) 45 }}{{ fail (printf "the name %s is longer than 45 characters. Set fullnameOverride to a shorter one." $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{/* The labels that select pods. The argument is a list of the root context and a component, such as "member". */}}
{{- define "metastore.selector" -}}
app.kubernetes.io/name: {{ (first .).Values.nameOverride | default (first .).Chart.Name | quote }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* The metadata of an object. The argument is a list of the root context, the name's suffix, and optionally more labels. */}}
{{- define "metastore.metadata" -}}
{{- $root := first . -}}
{{- $own := omit (include "metastore.selector" (list $root "") | fromYaml) "app.kubernetes.io/component" -}}
{{- $standard := dict "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service -}}
name: {{ include "metastore.name" $root }}{{ index . 1 }}
namespace: {{ quote $root.Release.Namespace }}
labels: {{ merge $own $standard (slice . 2 | first | default dict) $root.Values.commonLabels | toJson }}
{{- end }}

{{/* The comma-separated client URLs of a host. The argument is a list of the root context and the host. */}}
{{- define "metastore.clientUrls" -}}
{{- $tls := (first .).Values.tls -}}
{{ $tls.enabled | ternary "https" "http" }}://{{ last . }}:2379{{ if and $tls.enabled $tls.allowPlaintext }},http://{{ last . }}:2379{{ end }}
{{- end }}

{{/* The host name of the client service. */}}
{{- define "metastore.clientHost" -}}
{{ include "metastore.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS domain in which each member has its host name. */}}
{{- define "metastore.podDomain" -}}
{{ include "metastore.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The comma-separated host names for which the members' certificates are valid. */}}
{{- define "metastore.certificateHosts" -}}
{{- $name := include "metastore.name" . -}}
*.{{ include "metastore.podDomain" . }},{{ include "metastore.clientHost" . }},{{ $name }}.{{ .Release.Namespace }}.svc,{{ $name }}.{{ .Release.Namespace }},{{ $name }},localhost
{{- end }}

{{/* The name of a certificate's secret. The argument is a list of the root context and "peer", "server" or "client". */}}
{{- define "metastore.tlsSecret" -}}
{{- $values := (first .).Values -}}
{{- $given := dict "peer" $values.peerTls.secret "server" $values.tls.serverSecret "client" $values.tls.clientSecret -}}
{{ get $given (last .) | default (printf "%s-%s-tls" (include "metastore.name" (first .)) (last .)) }}
{{- end }}

{{/* Maps each secret that the user must create to the arguments with which `kubectl create secret generic` creates it. */}}
{{- define "metastore.requiredSecrets" -}}
{{- $files := "--from-file=tls.crt=%[1]s.pem --from-file=tls.key=%[1]s.key --from-file=ca.crt=%[2]s" }}
{{- if and .Values.hooks.checkInstallation (not .Values.peerTls.certManager.enabled) }}
{{ include "metastore.tlsSecret" (list . "peer") }}: {{ printf $files "member-peer" "peer-ca.pem" }}
{{- end }}
{{- if and .Values.hooks.checkInstallation .Values.tls.enabled (not .Values.tls.certManager.enabled) }}
{{ include "metastore.tlsSecret" (list . "server") }}: {{ printf $files "member" "ca.pem --from-file=ca.crl" }}
{{ include "metastore.tlsSecret" (list . "client") }}: {{ printf $files .Values.tls.admin "ca.pem" }}
{{- end }}
{{- if and .Values.hooks.checkInstallation .Values.archive.enabled .Values.archive.envSecret }}
{{ .Values.archive.envSecret }}: --from-env-file=s3.env
{{- end }}
{{- end }}

{{/* The message for missing secrets. The argument is a list of the root context and a part of requiredSecrets. */}}
{{- define "metastore.secretsHelp" -}}
{{- $root := first . -}}
Run these commands outside any Git repository:
{{- if contains "tls.crt" (toJson (last .)) }}
  metastore cert init "member={{ include "metastore.certificateHosts" $root }},127.0.0.1" {{ $root.Values.tls.admin }} --overwrite
{{- end }}
{{- range $secret, $arguments := last . }}
  kubectl -n {{ $root.Release.Namespace }} create secret generic {{ $secret }} {{ $arguments }}
{{- end }}
To get the certificates from cert-manager instead, set tls.certManager.enabled and peerTls.certManager.enabled.
If this release creates the secrets itself, set hooks.checkInstallation=false.
{{- end }}

{{/* The values that files/check.sh compares with those of the previous change, which the ConfigMap records. */}}
{{- define "metastore.comparedValues" -}}
REPLICAS: {{ int .Values.replicas | quote }}
FORCE: {{ int64 .Values.force | quote }}
CLIENT_TLS: {{ .Values.tls.enabled | ternary (.Values.tls.allowPlaintext | ternary "optional" "required") "off" | quote }}
STORAGE_SIZE: {{ quote .Values.storage.size }}
RESTORE_HASH: "{{ if .Values.restore.from }}{{ toJson .Values.restore | sha256sum }}{{ end }}"
STATEFULSET_HASH: {{ include (print .Template.BasePath "/statefulset.yaml") . | sha256sum | quote }}
{{- end }}

{{/* The variable CREATED, which is set once the cluster has been created. See configmap.yaml. */}}
{{- define "metastore.createdEnv" -}}
- name: CREATED
  valueFrom: { configMapKeyRef: { name: {{ include "metastore.name" . }}-created, key: ETCD_INITIAL_CLUSTER_STATE, optional: true } }
{{- end }}

{{/* A member's volume claim. The argument is a list of the root context, the claim's name and further annotations. */}}
{{- define "metastore.dataClaim" -}}
{{- $root := first . -}}
metadata:
  name: {{ index . 1 }}
  labels: {{- include "metastore.selector" (list $root "member") | nindent 4 }}
  annotations: {{ merge (dict "metastore/storage.engine" $root.Values.storage.engine "metastore/clusterDomain" $root.Values.clusterDomain) (last .) | toJson }}
spec: {{- include "metastore.claimSpec" (list $root $root.Values.storage.size) | nindent 2 }}
{{- end }}

{{/* The specification of a volume claim. The argument is a list of the root context and the size. */}}
{{- define "metastore.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with (first .).Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources: { requests: { storage: {{ last . }} } }
{{- end }}

{{/*
The start of a pod template, up to the volumes that all pods have. No pod has an emptyDir volume, because `kubectl drain`
would then refuse to evict it. The argument has the keys root and component, and optionally these:
- affinity, which replaces the node affinity in the values, and further tolerations
- near, the labels of a pod on whose node this one should run, because they share a volume
- isEarly, which is true if the pod runs before the service account and cert-manager's secrets exist
*/}}
{{- define "metastore.pod" -}}
{{- $values := .root.Values -}}
{{- $isJob := not (has .component (list "member" "archiver")) -}}
{{- $affinity := .affinity | default (pick $values.affinity "nodeAffinity") -}}
{{- with .near }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" .) }}
{{- $_ := set $affinity "podAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) }}
{{- end -}}
metadata:
  labels: {{ merge (include "metastore.selector" (list .root .component) | fromYaml) $values.podLabels $values.commonLabels | toJson }}
  annotations: {{ $isJob | ternary $values.hooks.podAnnotations $values.podAnnotations | toJson }}
spec:
  restartPolicy: {{ $isJob | ternary "Never" "Always" }}
  automountServiceAccountToken: false
  # A service named "metastore" would otherwise set METASTORE_PORT, which is a server flag.
  enableServiceLinks: false
  securityContext: {{ toJson $values.podSecurityContext }}
  nodeSelector: {{ toJson $values.nodeSelector }}
  affinity: {{ toJson $affinity }}
  tolerations: {{ concat $values.tolerations (.tolerations | default list) | default list | toJson }}
  {{- with $values.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- if $values.serviceAccount.create | ternary (not .isEarly) $values.serviceAccount.name }}
  serviceAccountName: {{ $values.serviceAccount.name | default (include "metastore.name" .root) | quote }}
  {{- end }}
  imagePullSecrets: [{{ range $values.image.pullSecrets }}{ name: {{ quote . }} },{{ end }}]
  volumes:
    {{- if $values.tls.enabled }}
    - name: client-tls
      secret: { secretName: {{ include "metastore.tlsSecret" (list .root "client") | quote }}, optional: {{ .isEarly | default false }} }
    {{- end }}
    {{- range $values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{/* The settings that all containers share, up to their volume mounts. */}}
{{- define "metastore.container" -}}
{{- $image := .Values.image -}}
image: "{{ with .Values.global.imageRegistry }}{{ . }}/{{ end }}{{ $image.repository }}{{ with $image.digest }}@{{ . }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end }}"
imagePullPolicy: {{ $image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  {{- if .Values.tls.enabled }}
  - { name: client-tls, mountPath: /etc/metastore/client, readOnly: true }
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/*
The environment with which the CLI connects. The argument is a list of the root context and optionally a host. With
allowPlaintext it has only the https URL, because a connection without TLS has no user.
*/}}
{{- define "metastore.cliEnv" -}}
{{- $host := rest . | first | default (include "metastore.clientHost" (first .)) -}}
- { name: METASTORE_ENDPOINTS, value: "{{ include "metastore.clientUrls" (list (first .) $host) | splitList "," | first }}" }
{{- if (first .).Values.tls.enabled }}
- { name: METASTORE_CACERT, value: /etc/metastore/client/ca.crt }
- { name: METASTORE_CERT, value: /etc/metastore/client/tls.crt }
- { name: METASTORE_KEY, value: /etc/metastore/client/tls.key }
{{- end }}
{{- end }}
