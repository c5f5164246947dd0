{{- $name := include "metastore.name" . }}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d=https://%s-%d.%s:2380" $name . $name . (include "metastore.podDomain" $)) }}
{{- end -}}
# The members read these variables when they start. Changing them restarts no pod, and extraEnv overrides them.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "metastore.metadata" (list . "") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER: {{ join "," $members }}
  ETCD_INITIAL_CLUSTER_STATE: {{ or .Values.restore.from .Values.recoverFrom | empty | ternary "new" "existing" }}
  ETCD_METRICS: extensive
  ETCD_CORRUPT_CHECK_TIME: 6h
  ETCD_FEATURE_GATES: CompactHashCheck=true,InitialCorruptCheck=true
  {{- range $key, $value := include "metastore.comparedValues" . | fromYaml }}
  INSTALLED_{{ $key }}: {{ quote $value }}
  {{- end }}
---
# This hook records that the cluster has been created. From then on, pods that have all lost their volumes wait instead
# of creating an empty cluster, and restore.from has no effect. Like the volume claims, it outlasts `helm uninstall`.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "metastore.metadata" (list . "-created") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
