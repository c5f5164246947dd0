{{- $name := include "metastore.name" . -}}
{{- $scheme := include "metastore.scheme" . -}}
{{- $host := printf "$(ETCD_NAME).%s" (include "metastore.podDomain" .) -}}
{{- $term := dict "topologyKey" .Values.topologyKey "labelSelector" (dict "matchLabels" (include "metastore.selector" . | fromYaml)) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "metastore.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ .Values.replicas }}
  # A member becomes ready only with a quorum, so no pod may wait for another to be ready. Updates still proceed
  # one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "metastore.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "metastore.selector" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "metastore.podSettings" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, podAffinityTerm: {{ toJson $term }} }
          {{- end }}
      containers:
        - name: metastore
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: [sh, /etc/metastore/chart/start.sh]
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
          env:
            - name: ETCD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: ETCD_DATA_DIR, value: /var/lib/metastore/data }
            - { name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "{{ $scheme }}://{{ $host }}:2380" }
            - { name: ETCD_ADVERTISE_CLIENT_URLS, value: "{{ $scheme }}://{{ $host }}:2379" }
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "{{ $scheme }}://0.0.0.0:2379" }
            - { name: ETCD_LISTEN_PEER_URLS, value: "{{ $scheme }}://0.0.0.0:2380" }
            - { name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381" }
            - { name: ETCD_QUOTA_BACKEND_BYTES, value: {{ int64 .Values.storage.quotaBytes | quote }} }
            - { name: ETCD_AUTO_COMPACTION_RETENTION, value: {{ quote .Values.storage.autoCompactionRetention }} }
            - { name: METASTORE_STORAGE, value: {{ .Values.storage.engine }} }
            {{- if .Values.tls.enabled }}
            - { name: ETCD_CERT_FILE, value: /etc/metastore/server/tls.crt }
            - { name: ETCD_KEY_FILE, value: /etc/metastore/server/tls.key }
            - { name: ETCD_TRUSTED_CA_FILE, value: /etc/metastore/server/ca.crt }
            - { name: ETCD_PEER_CERT_FILE, value: /etc/metastore/peer/tls.crt }
            - { name: ETCD_PEER_KEY_FILE, value: /etc/metastore/peer/tls.key }
            - { name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/metastore/peer/ca.crt }
            {{- end }}
            {{- include "metastore.cliEnv" . | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/metastore }
            - { name: chart, mountPath: /etc/metastore/chart, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: server-tls, mountPath: /etc/metastore/server, readOnly: true }
            - { name: peer-tls, mountPath: /etc/metastore/peer, readOnly: true }
            {{- end }}
            {{- include "metastore.cliMounts" . | nindent 12 }}
      volumes:
        - name: chart
          configMap: { name: {{ $name }} }
        {{- if .Values.tls.enabled }}
        - name: server-tls
          secret: { secretName: {{ include "metastore.tlsSecret" (list . "server") | quote }} }
        - name: peer-tls
          secret: { secretName: {{ include "metastore.tlsSecret" (list . "peer") | quote }} }
        {{- end }}
        {{- include "metastore.cliVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "metastore.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
