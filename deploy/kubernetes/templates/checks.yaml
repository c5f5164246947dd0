{{- /*
Rejects values that conflict with each other or with the namespace. This file renders no object.
`lookup` finds nothing under `helm template`. There, Kubernetes and files/check.sh reject the same mistakes, but later.
*/}}
{{- $name := include "metastore.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}{{ $pods = append $pods (printf "%s-%d" $name .) }}{{ end }}

{{- if and .Values.recoverFrom (not (has .Values.recoverFrom $pods)) }}
{{- fail (printf "recoverFrom is %s, which is not a pod of this release. Set it to one of %s." .Values.recoverFrom (join ", " $pods)) }}
{{- end }}

{{- if and .Values.networkPolicy.enabled (ne .Values.service.type "ClusterIP") (not (contains "ipBlock" (toJson .Values.networkPolicy.clients))) }}
{{- fail (printf "service.type is %s, but the network policy admits only pods. Add the clients' addresses to networkPolicy.clients as an ipBlock." .Values.service.type) }}
{{- end }}

{{- $memory := toString .Values.resources.limits.memory }}
{{- if and (regexMatch "^[0-9]+Mi?$" $memory) (lt (regexFind "[0-9]+" $memory | int) 384) }}
{{- fail (printf "resources.limits.memory is %s, which is too little for a member and the CLI. Set it to at least 384Mi." $memory) }}
{{- end }}

{{- with lookup "v1" "PersistentVolumeClaim" $namespace "" }}
{{- $claims := list }}
{{- range .items }}{{ if regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name }}{{ $claims = append $claims . }}{{ end }}{{ end }}

{{- $missing := dict }}
{{- range $secret, $arguments := include "metastore.requiredSecrets" $ | fromYaml }}
{{- if not (lookup "v1" "Secret" $namespace $secret) }}{{ $_ := set $missing $secret $arguments }}{{ end }}
{{- end }}
{{- if $missing }}
{{- fail (printf "these secrets are missing: %s\n%s" (keys $missing | sortAlpha | join " ") (include "metastore.secretsHelp" (list $ $missing))) }}
{{- end }}

{{- if and (not $claims) (lookup "v1" "ConfigMap" $namespace (print $name "-created")) }}
{{- fail (printf "a cluster has existed here, but its volume claims are gone. Run `kubectl -n %s delete configmap %s-created`. Then set restore.from to restore its data, or leave that empty to create an empty cluster." $namespace $name) }}
{{- end }}

{{- /* The members' claims record the fixed settings even while the StatefulSet is deleted. */}}
{{- $templates := lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "volumeClaimTemplates" list }}
{{- $wanted := include "metastore.dataClaim" (list $ "data" dict) | fromYaml }}
{{- range $claim := concat $claims $templates }}
{{- range $key, $value := $wanted.metadata.annotations }}
{{- $old := dig "metadata" "annotations" $key $value $claim }}
{{- if ne $old $value }}
{{- fail (printf "%s cannot change from %s to %s while the members' volume claims exist. Keep the installed value, or restore a backup into a new release." (base $key) $old $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- range $templates }}
{{- $class := dig "spec" "storageClassName" "" . }}
{{- if ne $.Values.storage.className $class }}
{{- fail (printf "storage.className cannot change from %q to %q. Keep the installed value, or restore a backup into a new release." $class $.Values.storage.className) }}
{{- end }}
{{- $size := lookup "v1" "ConfigMap" $namespace $name | dig "data" "INSTALLED_STORAGE_SIZE" $.Values.storage.size }}
{{- if ne $.Values.storage.size $size }}
{{- fail (printf "storage.size cannot change from %s to %s while the StatefulSet exists. Follow \"Grow the volumes\" in docs/operations/kubernetes.md." $size $.Values.storage.size) }}
{{- end }}
{{- end }}
{{- end }}
