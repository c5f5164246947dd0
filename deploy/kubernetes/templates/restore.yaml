{{- /*
Restores the first member's volume before an installation creates the pods. The other members then join that one.
These hooks run at no other time, so values that stay set cannot bring old data back after a volume is lost.
*/}}
{{- if and .Values.restore.from .Release.IsInstall }}
{{- $name := include "metastore.name" . }}
{{- $restore := .Values.restore }}

{{- $claims := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
{{- if not $claims }}
{{- fail "restore.from needs `helm install`. Tools that use `helm template` repeat the hooks, which would replace the first member's volume." }}
{{- end }}
{{- range $claims.items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name }}
{{- fail (printf "cannot restore: the volume claim %s exists, and may hold newer data. To use the existing volumes, remove restore.from. Otherwise delete the claims of all members." .metadata.name) }}
{{- end }}
{{- end }}

{{- /* Unless restore names a location, the source is where this release writes its archive or backups. */}}
{{- $isArchive := eq $restore.from "archive" }}
{{- $source := or $restore.url $restore.existingClaim | empty | ternary (get .Values $restore.from) $restore }}
{{- if not (or $source.url $source.existingClaim) }}
{{- fail (printf "restore.from is %s, but no location is set. Set restore.url or restore.existingClaim." $restore.from) }}
{{- end }}
{{- $location := $source.url | default (print "/source/" $restore.path) }}
{{- $command := list "metastore" ($isArchive | ternary "archive" "snapshot") "restore" $location "--data-dir" "/var/lib/metastore/data" }}
{{- $command = concat $command (list "--name" (print $name "-0") "--storage" .Values.storage.engine) }}
{{- $command = concat $command (list "--initial-advertise-peer-urls" (printf "https://%s-0.%s:2380" $name (include "metastore.podDomain" .))) }}
{{- if $restore.identitySecret }}{{ $command = concat $command (list "--identity" "/etc/metastore/identity/key.txt") }}{{ end }}
{{- /* Without a delete policy, Helm would delete a claim of this name before it creates the hook. */}}
{{- $hook := dict "helm.sh/hook" "pre-install" "helm.sh/hook-weight" "0" "helm.sh/hook-delete-policy" "hook-failed" }}
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "metastore.dataClaim" (list . (printf "data-%s-0" $name) $hook) }}
---
{{ include "metastore.hookJob" (dict "root" . "name" "restore" "events" "pre-install" "weight" 1) }}
      containers:
        - name: restore
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: {{ concat $command $restore.extraArgs | toJson }}
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with $restore.envSecret | default $source.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            - { name: TMPDIR, value: /var/lib/metastore }
          volumeMounts:
            - { name: data, mountPath: /var/lib/metastore }
            {{- if $source.existingClaim }}
            - { name: source, mountPath: /source, readOnly: true }
            {{- end }}
            {{- if $restore.identitySecret }}
            - { name: identity, mountPath: /etc/metastore/identity, readOnly: true }
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $name }}-0 }
        {{- with $source.existingClaim }}
        - name: source
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- with $restore.identitySecret }}
        - name: identity
          secret: { secretName: {{ quote . }} }
        {{- end }}
{{- end }}
