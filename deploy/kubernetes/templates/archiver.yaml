{{- if .Values.archive.enabled }}
{{- $archive := .Values.archive }}
{{- $selector := set (include "metastore.selector" . | fromYaml) "app.kubernetes.io/component" "archiver" }}
{{- $command := list "metastore" "archive" "run" ($archive.url | default "/archive") "--json" "--spool" "/spool/data" "--metrics-addr" "0.0.0.0:2381" }}
{{- $command = concat $command (list "--interval" $archive.interval "--keep" $archive.keep) }}
{{- range $archive.encryptTo }}{{ $command = concat $command (list "--encrypt-to" .) }}{{ end }}
{{- if $archive.plaintext }}{{ $command = append $command "--plaintext" }}{{ end }}
{{- /* By default, Kubernetes leaves a pod on a failed node for five minutes. No write would be archived meanwhile. */}}
{{- $values := deepCopy .Values }}
{{- range list "not-ready" "unreachable" }}
{{- $toleration := dict "key" (print "node.kubernetes.io/" .) "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10 }}
{{- $_ := set $values "tolerations" (append $values.tolerations $toleration) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "metastore.metadata" (list . "-archiver") | nindent 2 }}
spec:
  replicas: 1
  # Recreate would wait indefinitely for an old pod on a dead node. A surge could wait indefinitely for the archive's claim.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } }
  selector: { matchLabels: {{ toJson $selector }} }
  template:
    metadata:
      labels: {{ merge (deepCopy $selector) .Values.podLabels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "metastore.podSettings" (dict "Values" $values "Release" .Release) | nindent 6 }}
      containers:
        - name: archiver
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: {{ toJson $command }}
          resources: {{ toJson $archive.resources }}
          ports:
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: /metrics, port: metrics }
            # The archiver serves metrics before it has tried its credentials, and exits if they are rejected.
            initialDelaySeconds: 10
            periodSeconds: 5
            timeoutSeconds: 5
          {{- with $archive.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            - { name: TMPDIR, value: /spool }
            {{- include "metastore.cliEnv" . | nindent 12 }}
          volumeMounts:
            - { name: spool, mountPath: /spool }
            {{- if $archive.existingClaim }}
            - { name: archive, mountPath: /archive }
            {{- end }}
            {{- include "metastore.cliMounts" . | nindent 12 }}
      volumes:
        # This volume is deleted with the pod, so it ties the archiver to no node. A new pod starts a new chain.
        - name: spool
          ephemeral:
            volumeClaimTemplate:
              spec: {{- include "metastore.claimSpec" (list . $archive.spoolSize) | nindent 16 }}
        {{- with $archive.existingClaim }}
        - name: archive
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- include "metastore.cliVolumes" . | nindent 8 }}
---
# Prometheus finds the archiver through this service.
apiVersion: v1
kind: Service
metadata:
  {{- include "metastore.metadata" (list . "-archiver") | nindent 2 }}
    app.kubernetes.io/component: archiver
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ toJson $selector }}
  ports:
    - { name: metrics, port: 2381, targetPort: metrics }
{{- end }}
