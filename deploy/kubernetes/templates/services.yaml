# Clients connect to this service. It leads to the ready members only.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "metastore.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "metastore.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "metastore.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
---
# This service gives each pod a DNS name. The members need these names before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "metastore.name" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" . | nindent 4 }}
    app.kubernetes.io/component: member
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "metastore.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
    - { name: metrics, port: 2381, targetPort: metrics }
