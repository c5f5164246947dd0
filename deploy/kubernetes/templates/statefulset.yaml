{{- $name := include "metastore.name" . -}}
{{- $host := printf "$(ETCD_NAME).%s" (include "metastore.podDomain" .) -}}
{{- $selector := include "metastore.selector" (list . "member") | fromYaml -}}
{{- $term := dict "topologyKey" .Values.topologyKey "labelSelector" (dict "matchLabels" $selector) -}}
{{- $spread := dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) -}}
{{- if eq .Values.antiAffinity "preferred" }}
{{- $spread = dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
{{- end -}}
{{- $affinity := set (deepCopy .Values.affinity) "podAntiAffinity" (.Values.affinity.podAntiAffinity | default $spread) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "metastore.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ .Values.replicas }}
  # A member becomes ready only with a quorum, so no pod may wait for another to be ready. With this policy, an update
  # restarts a pod even if one with a lower number is down. files/check.sh prevents such an update.
  podManagementPolicy: Parallel
  # Without a rollingUpdate field, a pod that the update has not reached yet is recreated with its previous template.
  updateStrategy:
    type: RollingUpdate
  # The option --steady in files/check.sh must be longer than this pause between two restarts.
  minReadySeconds: 8
  selector: { matchLabels: {{ toJson $selector }} }
  template:
    {{- include "metastore.pod" (dict "root" . "component" "member" "affinity" $affinity) | nindent 4 }}
        - name: peer-tls
          secret:
            secretName: {{ include "metastore.tlsSecret" (list . "peer") | quote }}
            items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }, { key: ca.crt, path: ca.crt }]
        {{- if .Values.tls.enabled }}
        - { name: server-tls, secret: { secretName: {{ include "metastore.tlsSecret" (list . "server") | quote }} } }
        {{- end }}
      terminationGracePeriodSeconds: 30
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ merge (deepCopy .) (pick $term "labelSelector") | toJson }}
        {{- end }}
      {{- end }}
      {{- if .Values.restore.from }}
      # Some tools start the pods together with the Job in restore.yaml. The first member would then lock its directory.
      initContainers:
        - name: wait-for-restore
          {{- include "metastore.container" . | nindent 10 }}
            - { name: data, mountPath: /var/lib/metastore }
          command: [bash, -c, 'until [[ $CREATED || $HOSTNAME != *-0 || -e /var/lib/metastore/restored ]]; do sleep 1; done']
          resources: {{ toJson .Values.hooks.resources }}
          env: {{- include "metastore.createdEnv" . | nindent 12 }}
      {{- end }}
      containers:
        - name: metastore
          {{- include "metastore.container" . | nindent 10 }}
            - { name: data, mountPath: /var/lib/metastore }
            - { name: peer-tls, mountPath: /etc/metastore/peer, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: server-tls, mountPath: /etc/metastore/server, readOnly: true }
            {{- end }}
          command: [metastore, serve, --rejoin]
          resources: {{ toJson .Values.resources }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # The metrics port needs no credentials, and responds while the member waits for a quorum.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div .Values.startupTimeoutSeconds 2 }}
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # The later source takes precedence. See configmap.yaml.
          envFrom:
            - configMapRef: { name: {{ $name }} }
            - configMapRef: { name: {{ $name }}-created, optional: true }
          env:
            - name: ETCD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # A member that was removed joins again only in a new pod, which exists once the release has grown again.
            - name: METASTORE_REJOIN_INSTANCE
              valueFrom:
                fieldRef: { fieldPath: metadata.uid }
            - { name: ETCD_DATA_DIR, value: /var/lib/metastore/data }
            - { name: TMPDIR, value: /var/lib/metastore }
            - { name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://{{ $host }}:2380" }
            - { name: ETCD_ADVERTISE_CLIENT_URLS, value: "{{ include "metastore.clientUrls" (list . $host) }}" }
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "{{ include "metastore.clientUrls" (list . "0.0.0.0") }}" }
            - { name: ETCD_LISTEN_PEER_URLS, value: "https://0.0.0.0:2380" }
            - { name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381" }
            - { name: ETCD_QUOTA_BACKEND_BYTES, value: {{ int64 .Values.storage.quotaBytes | quote }} }
            - { name: ETCD_AUTO_COMPACTION_RETENTION, value: {{ quote .Values.storage.autoCompactionRetention }} }
            - { name: METASTORE_STORAGE, value: {{ .Values.storage.engine }} }
            - { name: ETCD_PEER_CERT_FILE, value: /etc/metastore/peer/tls.crt }
            - { name: ETCD_PEER_KEY_FILE, value: /etc/metastore/peer/tls.key }
            - { name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/metastore/peer/ca.crt }
            {{- if .Values.tls.enabled }}
            - { name: ETCD_CERT_FILE, value: /etc/metastore/server/tls.crt }
            - { name: ETCD_KEY_FILE, value: /etc/metastore/server/tls.key }
            - { name: ETCD_TRUSTED_CA_FILE, value: /etc/metastore/server/ca.crt }
            {{- if and .Values.tls.revocationList (not .Values.tls.certManager.enabled) }}
            - { name: ETCD_CLIENT_CRL_FILE, value: /etc/metastore/server/ca.crl }
            {{- end }}
            - { name: ETCD_CLIENT_CERT_AUTH, value: "true" }
            - { name: METASTORE_GATEWAY_CERT_AUTH, value: "true" }
            {{- if not .Values.tls.allowPlaintext }}
            - { name: METASTORE_INITIAL_ADMIN, value: {{ quote .Values.tls.admin }} }
            {{- end }}
            {{- end }}
            {{- if .Values.backup.enabled }}
            - { name: METASTORE_BACKUP_MAX_AGE, value: {{ quote .Values.backup.maxAge }} }
            {{- end }}
            {{- with .Values.recoverFrom }}
            - { name: METASTORE_RECOVER_FROM, value: {{ quote . }} }
            {{- end }}
            # Without a quorum the client service leads nowhere, so the CLI uses the pod's own member.
            {{- include "metastore.cliEnv" (list . $host) | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
  # Kubernetes rejects any change of this field, and therefore of the settings in the claims' annotations.
  volumeClaimTemplates:
    - {{- include "metastore.dataClaim" (list . "data" dict) | nindent 6 }}
