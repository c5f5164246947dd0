{{- $name := include "metastore.name" . }}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d=https://%s-%d.%s:2380" $name . $name . (include "metastore.podDomain" $)) }}
{{- end }}
{{- $mayCreate := and .Release.IsInstall (not .Values.restore.from) (not .Values.recoverFrom) -}}
# The members read these variables when they start. Changing them restarts no pod, and extraEnv overrides them.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "metastore.metadata" (list . "") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER: {{ join "," $members }}
  ETCD_INITIAL_CLUSTER_STATE: {{ $mayCreate | ternary "new" "existing" }}
  ETCD_METRICS: extensive
  ETCD_CORRUPT_CHECK_TIME: 6h
  ETCD_FEATURE_GATES: CompactHashCheck=true,InitialCorruptCheck=true
  # The checks of the next change read these two. See hooks.yaml.
  INSTALLED_REPLICAS: {{ int .Values.replicas | quote }}
  INSTALLED_STORAGE_SIZE: {{ quote .Values.storage.size }}
---
# This hook runs once the cluster exists. From then on, pods that have all lost their volumes wait for a restore.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "metastore.metadata" (list . "-created") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
{{- /* Argo CD, in which `lookup` finds nothing, keeps only the last of two objects with the same name. */}}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
---
# An uninstallation leaves the objects of hooks behind. This hook replaces the one above, and is then deleted.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "metastore.metadata" (list . "-created") | nindent 2 }}
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
{{- end }}
