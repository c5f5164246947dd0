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

{{- $memory := toString .Values.resources.limits.memory }}
{{- if and (regexMatch "^[0-9]+Mi?$" $memory) (lt (regexFind "[0-9]+" $memory | int) 384) }}
{{- fail (printf "resources.limits.memory is %s, which is too little for a member and the CLI. Set it to at least 384Mi." $memory) }}
{{- end }}

{{- /* A higher number would force a later upgrade. */}}
{{- $revision := .Release.Revision }}
{{- if or (eq (toJson .Values.force) "true") (gt (int .Values.force) $revision) }}
{{- fail (printf "force is %s, but it must be the number of this revision. Use --set force=%d to override the checks, or --set force=0." (toJson .Values.force) $revision) }}
{{- end }}

{{- $isCreated := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-created") }}
{{- if and .Release.IsInstall (not .Values.restore.from) $isCreated }}
{{- fail (printf "the ConfigMap %s-created is left from an earlier release, and forbids a new cluster. Run `kubectl delete configmap %s-created`, or set restore.from." $name $name) }}
{{- end }}

{{- /* The members' claims record the fixed settings even while the StatefulSet is deleted. */}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $claims := dig "spec" "volumeClaimTemplates" list $live }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name }}{{ $claims = append $claims . }}{{ end }}
{{- end }}
{{- range $claim := $claims }}
{{- range $key, $value := include "metastore.fixedSettings" $ | fromYaml }}
{{- $old := dig "metadata" "annotations" $key $value $claim }}
{{- if ne $old $value }}
{{- fail (printf "%s cannot change from %s to %s while the members' volume claims exist. Keep the installed value, or restore a backup into a new release." (base $key) $old $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A recovery may leave out the pods of a failed scale-up, because the survivor waits for every member in its data. */}}
{{- $installedReplicas := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "INSTALLED_REPLICAS" 0 | int }}
{{- if and (not $live) (not .Values.recoverFrom) (lt (int .Values.replicas) $installedReplicas) }}
{{- fail (printf "replicas cannot drop from %d to %d while the StatefulSet is deleted. Add --set replicas=%d, and shrink the cluster afterwards." $installedReplicas (int .Values.replicas) $installedReplicas) }}
{{- end }}

{{- with $live }}
{{- $installed := .metadata.annotations | default dict }}
{{- $claim := first .spec.volumeClaimTemplates }}

{{- $size := $claim.spec.resources.requests.storage }}
{{- if ne $.Values.storage.size (get $installed "metastore/storage.size") }}
{{- fail (printf "storage.size cannot change from %s to %s while the StatefulSet exists. Follow \"Grow the volumes\" in /usr/local/lib/node_modules/metastore-kv/docs/operations/kubernetes.md, which is part of the image." $size $.Values.storage.size) }}
{{- end }}

{{- $class := dig "spec" "storageClassName" "" $claim }}
{{- if ne $.Values.storage.className $class }}
{{- fail (printf "storage.className cannot change from %q to %q. Keep the installed value, or restore a backup into a new release." $class $.Values.storage.className) }}
{{- end }}

{{- $oldTls := get $installed "metastore/clientTls" }}
{{- $newTls := include "metastore.clientTls" $ }}
{{- if and (ne $oldTls $newTls) (not (has "optional" (list $oldTls $newTls))) }}
{{- fail (printf "client TLS cannot change from %s to %s in one upgrade, because that would cut off every client. Upgrade with tls.enabled=true and tls.allowPlaintext=true first, and then move the clients." $oldTls $newTls) }}
{{- end }}

{{- if and $.Values.recoverFrom (ne $.Values.recoverFrom (get $installed "metastore/recoverFrom")) }}
{{- fail (printf "recoverFrom needs all pods to restart, which an update cannot do without a quorum. Run `kubectl delete statefulset %s` first. That keeps the volumes." $name) }}
{{- end }}

{{- $podCount := dig "status" "replicas" 0 . | int }}
{{- $isDown := and $podCount (not (dig "status" "readyReplicas" 0 .)) }}
{{- if and $isDown (not $isCreated) }}
{{- fail (printf "the installation has not finished, and an upgrade cannot create the cluster. Run `helm uninstall %s`, which keeps the volumes, and install again." $.Release.Name) }}
{{- end }}
{{- if and $isDown (gt $podCount 1) }}
{{- fail (printf "no pod is ready, so an update would stop at the first one. Bring a majority of the members back. If this upgrade is the repair, run `kubectl delete statefulset %s`, which keeps the volumes, and add --set force=%d." $name $revision) }}
{{- end }}

{{- /* After a rollback, the two revisions are equal although some pods still have another one. */}}
{{- if or (ne (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .)) (lt (dig "status" "updatedReplicas" 0 . | int) $podCount) }}
{{- $isRotating := gt (int $.Values.peerTls.generation) (get $installed "metastore/peerTls.generation" | int) }}
{{- if or $isRotating (and (eq $oldTls "optional") (eq $newTls "required")) }}
{{- fail (printf "the previous upgrade has not reached all pods, so TLS cannot take its next step. Wait for `kubectl rollout status statefulset/%s`." $name) }}
{{- end }}
{{- if not (include "metastore.isForced" $) }}
{{- fail (printf "the previous change has not reached all pods, so another one could restart two members at once. Wait for `kubectl rollout status statefulset/%s`. If the update has stopped, roll it back, or repair it with --set force=%d." $name $revision) }}
{{- end }}
{{- end }}
{{- end }}
