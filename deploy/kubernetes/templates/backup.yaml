{{- if .Values.backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "metastore.name" . }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "metastore.labels" . | nindent 4 }}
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
        metadata:
          labels:
            {{- include "metastore.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
          annotations: {{ toJson .Values.hooks.podAnnotations }}
        spec:
          {{- include "metastore.podSettings" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "metastore.containerSettings" . | nindent 14 }}
              command: [metastore, snapshot, save, --dir, /backups, --keep, {{ int .Values.backup.keep | quote }}]
              resources: {{ toJson .Values.backup.resources }}
              env:
                - { name: TMPDIR, value: /backups }
                {{- include "metastore.cliEnv" . | nindent 16 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                {{- include "metastore.cliMounts" . | nindent 16 }}
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ quote .Values.backup.existingClaim }} }
            {{- include "metastore.cliVolumes" . | nindent 12 }}
{{- end }}
