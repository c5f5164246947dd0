{{- $selector := include "metastore.selector" (list . "member") | fromYaml -}}
# Clients connect to this service. It leads to the ready members only.
apiVersion: v1
kind: Service
metadata:
  {{- include "metastore.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ toJson $selector }}
  ports:
    - { name: client, port: 2379, targetPort: client }
---
# This service gives each pod a DNS name. The members need these names before they can become ready.
apiVersion: v1
kind: Service
metadata: {{- include "metastore.metadata" (list . "-headless" $selector) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ toJson $selector }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
    - { name: metrics, port: 2381, targetPort: metrics }
