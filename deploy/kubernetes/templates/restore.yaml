{{- /* Restores the first member's volume, unless the cluster has been created. The other members then join that one. */}}
{{- $name := include "metastore.name" . }}
{{- $restore := .Values.restore }}
{{- if and $restore.from (not (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-created"))) }}
{{- $isArchive := eq $restore.from "archive" }}
{{- $claim := $restore.existingClaim | default (or $isArchive $restore.url | empty | ternary .Values.backup.existingClaim "") }}
{{- if not (or $restore.url $claim) }}
{{- fail (printf "restore.from is %s, but its source is not set. Set restore.url or restore.existingClaim. The archive values say only where this release writes, so a copy of another cluster needs archive.enabled=false or an archive of its own." $restore.from) }}
{{- end }}
{{- $command := list "metastore" ($isArchive | ternary "archive" "snapshot") "restore" ($restore.url | default (print "/source/" $restore.path)) }}
{{- $command = concat $command (list "--data-dir" "/var/lib/metastore/data" "--if-empty" "--name" (print $name "-0") "--storage" .Values.storage.engine) }}
{{- $command = concat $command (list "--initial-advertise-peer-urls" (printf "https://%s-0.%s:2380" $name (include "metastore.podDomain" .))) }}
{{- if $restore.identitySecret }}{{ $command = concat $command (list "--identity" "/etc/metastore/identity/key.txt") }}{{ end }}
{{- with $restore.chain }}{{ $command = concat $command (list "--chain" .) }}{{ end }}

{{- /*
Helm runs the Job as a hook, and creates the claim first if it is missing. Without a delete policy, Helm would delete it.
Tools that cannot see the claims would delete such a hook with its data, so they get ordinary objects in an early wave.
*/}}
{{- $isHelm := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" | empty | not }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "1" "helm.sh/hook-delete-policy" "hook-failed" }}
{{- $kept := dict "argocd.argoproj.io/sync-wave" "-1" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" "argocd.argoproj.io/compare-options" "IgnoreExtraneous" }}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) }}
{{- $object := include "metastore.dataClaim" (list . (printf "data-%s-0" $name) ($isHelm | ternary $hook $kept)) | fromYaml }}
{{ merge $object (dict "apiVersion" "v1" "kind" "PersistentVolumeClaim" "metadata" (dict "namespace" .Release.Namespace)) | toYaml }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "metastore.metadata" (list . "-restore") | nindent 2 }}
  annotations:
    {{- if $isHelm }}
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "2"
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
    {{- else }}
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/sync-wave: "-1"
    {{- end }}
spec:
  backoffLimit: 0
  # The finished pod keeps its claims from being deleted. Its log also stays on the volume.
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "metastore.pod" (dict "root" . "component" "restore" "isEarly" true "near" (dict "statefulset.kubernetes.io/pod-name" (print $name "-0"))) | nindent 4 }}
        - { name: data, persistentVolumeClaim: { claimName: data-{{ $name }}-0 } }
        {{- with $claim }}
        - { name: source, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
        {{- with $restore.identitySecret }}
        - { name: identity, secret: { secretName: {{ quote . }}, optional: true } }
        {{- end }}
      containers:
        - name: restore
          {{- include "metastore.container" . | nindent 10 }}
            - { name: data, mountPath: /var/lib/metastore }
            {{- if $claim }}
            - { name: source, mountPath: /source, readOnly: true }
            {{- end }}
            {{- if $restore.identitySecret }}
            - { name: identity, mountPath: /etc/metastore/identity, readOnly: true }
            {{- end }}
          workingDir: /var/lib/metastore
          command:
            - bash
            - -euo
            - pipefail
            - -c
            - |
              if [ "${CREATED-}" ]; then echo "Nothing was restored, because the cluster exists."; cat restore.log || true; exit; fi
              {{- with $restore.identitySecret }}
              [ -e /etc/metastore/identity/key.txt ] ||
                { echo "the secret {{ . }} is missing. Run: kubectl -n {{ $.Release.Namespace }} create secret generic {{ . }} --from-file=key.txt"; exit 1; }
              {{- end }}
              "$@" 2>&1 | tee -a restore.log
              touch restored
            - bash
          args: {{ concat $command $restore.extraArgs | toJson }}
          resources: {{ toJson .Values.resources }}
          {{- with $restore.envSecret | default .Values.archive.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }}, optional: true }
          {{- end }}
          env:
            - { name: TMPDIR, value: /var/lib/metastore }
            {{- include "metastore.createdEnv" . | nindent 12 }}
{{- end }}
