{{- if .Values.backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "metastore.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  # Forbid would wait indefinitely for a Job whose pod is on a dead node. The command locks the directory itself.
  concurrencyPolicy: Allow
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs would otherwise block all later backups.
      activeDeadlineSeconds: 3600
      template:
        {{- include "metastore.pod" (dict "root" . "component" "backup") | nindent 8 }}
            - { name: backups, persistentVolumeClaim: { claimName: {{ quote .Values.backup.existingClaim }} } }
          containers:
            - name: backup
              {{- include "metastore.container" . | nindent 14 }}
                - { name: backups, mountPath: /backups }
              command: [metastore, snapshot, save, --dir, /backups, --keep, {{ int .Values.backup.keep | quote }}]
              resources: {{ toJson .Values.backup.resources }}
              env:
                - { name: TMPDIR, value: /backups }
                {{- include "metastore.cliEnv" (list .) | nindent 16 }}
{{- end }}
