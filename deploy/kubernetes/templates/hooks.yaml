{{- $name := include "metastore.name" . }}
{{- $secrets := include "metastore.requiredSecrets" . | fromYaml }}
{{- $archive := and .Values.archive.enabled .Values.hooks.checkInstallation | ternary .Values.archive dict }}
{{- $near := empty $archive.existingClaim | ternary dict (include "metastore.selector" (list . "archiver") | fromYaml) }}
{{- range $job, $events := dict "check" "pre-install,pre-upgrade" "rollback-check" "pre-rollback" }}
---
# This Job runs before a change, with the new image and secrets. If it fails, nothing is changed.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "metastore.metadata" (list $ (print "-" $job)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: {{ int $.Values.hooks.checkTimeoutSeconds }}
  template:
    {{- include "metastore.pod" (dict "root" $ "component" "hook" "isEarly" true "near" $near) | nindent 4 }}
        {{- range $i, $secret := keys $secrets | sortAlpha }}
        - name: secret-{{ $i }}
          secret:
            secretName: {{ quote $secret }}
            optional: true
            {{- if contains "tls.crt" (get $secrets $secret) }}
            items: [{ key: tls.crt, path: tls.crt }]
            {{- end }}
        {{- end }}
        {{- with $archive.existingClaim }}
        - { name: archive, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
      containers:
        - name: check
          {{- include "metastore.container" $ | nindent 10 }}
            {{- range $i, $secret := keys $secrets | sortAlpha }}
            - { name: secret-{{ $i }}, mountPath: /secrets/{{ $secret }}, readOnly: true }
            {{- end }}
            {{- if $archive.existingClaim }}
            - { name: archive, mountPath: /archive, readOnly: true }
            {{- end }}
          command:
            - bash
            - -c
            - | {{- $.Files.Get "files/check.sh" | trim | nindent 14 }}
          resources: {{ toJson $.Values.hooks.resources }}
          envFrom:
            - configMapRef: { name: {{ $name }}, optional: true }
            {{- with $archive.envSecret }}
            - secretRef: { name: {{ quote . }}, optional: true }
            {{- end }}
          env:
            {{- include "metastore.cliEnv" (list $) | nindent 12 }}
            {{- include "metastore.createdEnv" $ | nindent 12 }}
            {{- range $key, $value := include "metastore.comparedValues" $ | fromYaml }}
            - { name: {{ $key }}, value: {{ quote $value }} }
            {{- end }}
            - { name: JOB, value: {{ $job }} }
            - { name: NAME, value: {{ $name }} }
            - { name: CLIENT_HOST, value: {{ include "metastore.clientHost" $ }} }
            - { name: POD_DOMAIN, value: {{ include "metastore.podDomain" $ }} }
            - { name: RECOVER_FROM, value: {{ quote $.Values.recoverFrom }} }
            - { name: ARCHIVE, value: "{{ with $archive }}{{ .url | default "/archive" }}{{ end }}" }
            - { name: SECRETS_HELP, value: {{ include "metastore.secretsHelp" (list $ $secrets) | quote }} }
{{- end }}
---
# This Job delays the hook in configmap.yaml until a new cluster has all its members.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "metastore.metadata" (list . "-wait") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "metastore.pod" (dict "root" . "component" "hook") | nindent 4 }}
      containers:
        - name: wait
          {{- include "metastore.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - test -n "$CREATED" || exec metastore cluster health --members {{ int .Values.replicas }} --wait {{ int .Values.startupTimeoutSeconds }}s
          resources: {{ toJson .Values.hooks.resources }}
          env:
            {{- include "metastore.cliEnv" (list .) | nindent 12 }}
            {{- include "metastore.createdEnv" . | nindent 12 }}
