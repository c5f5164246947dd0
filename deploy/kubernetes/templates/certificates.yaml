{{- /* The objects with which cert-manager issues the certificates. */}}
{{- $name := include "metastore.name" . }}
{{- $issuers := dict }}
{{- $secrets := dict }}
{{- if .Values.tls.certManager.enabled }}
{{- $_ := set $issuers "client" .Values.tls.certManager.issuerRef }}
{{- range list "server" "client" }}{{ $_ := set $secrets . (include "metastore.tlsSecret" (list $ .)) }}{{ end }}
{{- end }}
{{- if .Values.peerTls.certManager.enabled }}
{{- $_ := set $issuers "peer" .Values.peerTls.certManager.issuerRef }}
{{- $_ := set $secrets "peer" (include "metastore.tlsSecret" (list . "peer")) }}
{{- end }}
{{- if has dict (values $issuers) }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "metastore.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
{{- end }}

{{- range $role, $issuer := $issuers }}
{{- if not $issuer }}
{{- $ca := printf "%s-%s-ca" $name $role }}
{{- $_ := set $issuers $role (dict "name" $ca "kind" "Issuer") }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "metastore.metadata" (list $ (printf "-%s-ca" $role)) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $ca }}
  secretName: {{ $ca }}
  duration: 87600h
  # A renewal keeps the key, so that the certificates which the CA has signed stay valid.
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Never }
  issuerRef: { name: {{ $name }}-self-signed, kind: Issuer }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "metastore.metadata" (list $ (printf "-%s-ca" $role)) | nindent 2 }}
spec:
  ca: { secretName: {{ $ca }} }
{{- end }}
{{- end }}

{{- range $role, $secret := $secrets }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "metastore.metadata" (list $ (print "-" $role)) | nindent 2 }}
spec:
  commonName: {{ eq $role "client" | ternary $.Values.tls.admin (print $name "-" $role) | quote }}
  secretName: {{ quote $secret }}
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  issuerRef: {{ eq $role "peer" | ternary $issuers.peer $issuers.client | toJson }}
  {{- if eq $role "client" }}
  usages: [digital signature, client auth]
  {{- else if eq $role "peer" }}
  usages: [digital signature, server auth, client auth]
  dnsNames: ["*.{{ include "metastore.podDomain" $ }}"]
  {{- else }}
  usages: [digital signature, server auth]
  dnsNames: {{ include "metastore.certificateHosts" $ | splitList "," | toJson }}
  ipAddresses: [127.0.0.1]
  {{- end }}
{{- end }}
