{{- if .Values.archive.enabled }}
{{- $archive := .Values.archive }}
{{- $selector := include "metastore.selector" (list . "archiver") | fromYaml }}
{{- $command := list "metastore" "archive" "run" ($archive.url | default "/archive") "--json" "--spool" "/spool/data" "--metrics-addr" "0.0.0.0:2381" }}
{{- $command = concat $command (list "--interval" $archive.interval "--keep" $archive.keep) }}
{{- range $archive.encryptTo }}{{ $command = concat $command (list "--encrypt-to" .) }}{{ end }}
{{- if $archive.plaintext }}{{ $command = append $command "--plaintext" }}{{ end }}
{{- /* By default, Kubernetes leaves a pod on a failed node for five minutes. No write would be archived meanwhile. */}}
{{- $tolerations := list }}
{{- range list "not-ready" "unreachable" }}
{{- $tolerations = append $tolerations (dict "key" (print "node.kubernetes.io/" .) "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10) }}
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
    {{- include "metastore.pod" (dict "root" . "component" "archiver" "tolerations" $tolerations) | nindent 4 }}
        - { name: spool, persistentVolumeClaim: { claimName: {{ include "metastore.name" . }}-spool } }
        {{- with $archive.existingClaim }}
        - { name: archive, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
      containers:
        - name: archiver
          {{- include "metastore.container" . | nindent 10 }}
            - { name: spool, mountPath: /spool }
            {{- if $archive.existingClaim }}
            - { name: archive, mountPath: /archive }
            {{- end }}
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
            {{- include "metastore.cliEnv" (list .) | nindent 12 }}
---
# The spool can hold the only copy of some writes. Like the members' claims, it outlasts its pod and `helm uninstall`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "metastore.metadata" (list . "-spool" $selector) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec: {{- include "metastore.claimSpec" (list . $archive.spoolSize) | nindent 2 }}
---
# Prometheus finds the archiver through this service.
apiVersion: v1
kind: Service
metadata: {{- include "metastore.metadata" (list . "-archiver" $selector) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ toJson $selector }}
  ports:
    - { name: metrics, port: 2381, targetPort: metrics }
{{- end }}
