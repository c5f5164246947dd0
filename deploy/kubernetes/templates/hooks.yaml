{{- /* The Jobs that run before and after each change of the release. */}}
{{- $name := include "metastore.name" . }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $replicas := int .Values.replicas | toString }}
{{- $resize := list "metastore" "cluster" "resize" $replicas }}

{{- /* A check that passes between two restarts of an unfinished update would let two members restart at once. */}}
{{- $steadyResize := concat $resize (list "--steady" "15s" "--wait" "1m") }}

{{- /* checks.yaml rejects an unfinished update if it can see the StatefulSet. */}}
{{- $upgradeCheck := empty $live | ternary $steadyResize $resize }}
{{- $isRecovering := and .Values.recoverFrom (not $live) }}
{{- $upgradeScript := "" }}
{{- if $isRecovering }}
{{- $upgradeCheck = concat $resize (list "--force" "--if-reachable") }}
{{- else if include "metastore.isForced" . }}
{{- $upgradeCheck = append $resize "--force" }}
{{- /* Pods may be deleted only after their members have been removed, so a shrink needs the member list. */}}
{{- $upgradeScript = printf `[ "${INSTALLED_REPLICAS:-0}" -gt %s ] || set -- "$@" --if-reachable` $replicas }}
{{- end }}

{{- /* Kubernetes would reject another volume size only after the check has removed members. */}}
{{- $size := .Values.storage.size }}
{{- $sizeMessage := printf "cannot roll back: that revision has storage.size %s, but the volumes now have $INSTALLED_STORAGE_SIZE. Choose a later revision, or set the values that you need with helm upgrade." $size }}
{{- $rollbackScript := printf `[ "${INSTALLED_STORAGE_SIZE:-%s}" = %s ] || { echo "%s" >&2; exit 1; }` $size $size $sizeMessage }}

{{- /* cert-manager issues the secrets only after the upgrade that enables TLS has passed its check. */}}
{{- $beforeUpgrade := . }}
{{- if and .Values.tls.certManager.enabled .Values.tls.allowPlaintext (not (lookup "v1" "Secret" .Release.Namespace (include "metastore.tlsSecret" (list . "client")))) }}
{{- $beforeUpgrade = dict "Values" (deepCopy .Values) "Release" .Release "Chart" .Chart }}
{{- $_ := set $beforeUpgrade.Values.tls "enabled" false }}
{{- end }}

{{- /*
A rollback runs the hook of the revision to which it returns, so that hook is never forced. It accepts that the last
member is down, because an upgrade with bad values stops there.
*/}}
{{- $timeout := int .Values.hooks.checkTimeoutSeconds }}
{{- $jobs := list
  (dict "root" $beforeUpgrade "name" "upgrade-check" "events" "pre-upgrade" "weight" 0 "deadlineSeconds" $timeout
    "script" $upgradeScript "command" $upgradeCheck)
  (dict "root" . "name" "rollback-check" "events" "pre-rollback" "weight" 0 "deadlineSeconds" $timeout
    "script" $rollbackScript "command" (append $steadyResize "--except-last"))
  (dict "root" . "name" "wait" "events" "post-install,post-upgrade,post-rollback" "weight" 0 "retries" 1
    "command" (list "metastore" "cluster" "health" "--members" $replicas "--wait" (printf "%ds" (int .Values.startupTimeoutSeconds))))
}}

{{- range $jobs }}
{{- $secrets := dict }}
{{- if .root.Values.tls.enabled }}{{ $_ := set $secrets "server" (include "metastore.tlsSecret" (list $ "server")) }}{{ end }}
{{- /* The chart keeps only the generations that the members trust, so a rollback to an older one cannot start. */}}
{{- if or $.Values.peerTls.secret (eq .events "pre-rollback") }}{{ $_ := set $secrets "peer" (include "metastore.peerSecret" $) }}{{ end }}
---
{{ include "metastore.hookJob" . }}
      # The Job has the members' image and secrets, so a mistake in their names stops a check before any member restarts.
      containers:
        - name: {{ .name }}
          {{- include "metastore.containerSettings" .root | nindent 10 }}
          {{- if .script }}
          command: {{ list "sh" "-c" (print .script `; exec "$@"`) "sh" | toJson }}
          args: {{ toJson .command }}
          {{- else }}
          command: {{ toJson .command }}
          {{- end }}
          resources: {{ toJson $.Values.hooks.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          env: {{- include "metastore.cliEnv" .root | nindent 12 }}
            {{- if .script }}
            # The script reads the installed values when it runs, because `lookup` works neither in a rollback nor in Argo CD.
            {{- range list "INSTALLED_REPLICAS" "INSTALLED_STORAGE_SIZE" }}
            - name: {{ . }}
              valueFrom:
                configMapKeyRef: { name: {{ $name }}, key: {{ . }}, optional: true }
            {{- end }}
            {{- end }}
          volumeMounts: {{- include "metastore.cliMounts" .root | nindent 12 }}
            {{- range keys $secrets | sortAlpha }}
            - { name: {{ . }}-tls, mountPath: /etc/metastore/{{ . }}, readOnly: true }
            {{- end }}
      volumes: {{- include "metastore.cliVolumes" .root | nindent 8 }}
        {{- range $role, $secret := $secrets }}
        - name: {{ $role }}-tls
          secret: { secretName: {{ quote $secret }}, items: [{ key: tls.crt, path: tls.crt }, { key: ca.crt, path: ca.crt }] }
        {{- end }}
{{- end }}
