{{- /*
Rejects values that conflict with each other or with the installed release. This file renders no object.
`lookup` finds nothing under `helm template`, and a rollback renders nothing. Kubernetes and hooks.yaml cover those cases.
*/}}
{{- $name := include "metastore.name" . }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}{{ $pods = append $pods (printf "%s-%d" $name .) }}{{ end }}

{{- if and .Values.recoverFrom (not (has .Values.recoverFrom $pods)) }}
{{- fail (printf "recoverFrom is %s, which is not a pod of this release. Set it to one of %s." .Values.recoverFrom (join ", " $pods)) }}
{{- end }}

{{- if and .Values.networkPolicy.enabled (ne .Values.service.type "ClusterIP") (not (contains "ipBlock" (toJson .Values.networkPolicy.clients))) }}
{{- fail (printf "service.type is %s, but the network policy admits only pods. Add the clients' addresses to networkPolicy.clients as an ipBlock." .Values.service.type) }}
{{- end }}

{{- if and .Release.IsInstall (not .Values.restore.from) (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-created")) }}
{{- fail (printf "the ConfigMap %s-created is left from an earlier release, and forbids a new cluster. Run `kubectl delete configmap %s-created`, or set restore.from." $name $name) }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $installed := .metadata.annotations | default dict }}
{{- $claim := first .spec.volumeClaimTemplates }}

{{- range $key, $value := include "metastore.fixedSettings" $ | fromYaml }}
{{- $old := dig "metadata" "annotations" $key "unset" $claim }}
{{- if ne $old $value }}
{{- fail (printf "%s cannot change from %s to %s. Keep the installed value, or restore a backup into a new release." (base $key) $old $value) }}
{{- end }}
{{- end }}

{{- $size := $claim.spec.resources.requests.storage }}
{{- if ne $.Values.storage.size (get $installed "metastore/storage.size") }}
{{- fail (printf "storage.size cannot change from %s to %s while the StatefulSet exists. Follow \"Grow the volumes\" in docs/operations/kubernetes.md." $size $.Values.storage.size) }}
{{- end }}

{{- $oldTls := get $installed "metastore/clientTls" }}
{{- $newTls := include "metastore.clientTls" $ }}
{{- if and (ne $oldTls $newTls) (not (has "optional" (list $oldTls $newTls))) }}
{{- fail (printf "client TLS cannot change from %s to %s in one upgrade, because that would cut off every client. Upgrade with tls.enabled=true and tls.allowPlaintext=true first, and then move the clients." $oldTls $newTls) }}
{{- end }}

{{- $isRotating := gt (int $.Values.peerTls.generation) (get $installed "metastore/peerTls.generation" | int) }}
{{- $isUpdating := ne (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .) }}
{{- if and $isUpdating (or $isRotating (and (eq $oldTls "optional") (eq $newTls "required"))) }}
{{- fail (printf "the previous upgrade has not reached all pods, so TLS cannot take its next step. Wait for `kubectl rollout status statefulset/%s`." $name) }}
{{- end }}

{{- if and $.Values.recoverFrom (ne $.Values.recoverFrom (get $installed "metastore/recoverFrom")) }}
{{- fail (printf "recoverFrom needs all pods to restart, which an update cannot do without a quorum. Run `kubectl delete statefulset %s` first. That keeps the volumes." $name) }}
{{- end }}
{{- end }}
