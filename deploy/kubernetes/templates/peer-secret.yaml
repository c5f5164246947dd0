{{- /*
The members' peer certificate, unless cert-manager or the user provides it.

Each generation has a CA of its own, and trusts the CAs of the previous and the next generation too. Members of two
consecutive generations can therefore connect, so one rolling update replaces both the certificate and its CA. The
certificate has a wildcard name, and is valid for any number of members.
*/}}
{{- if eq (include "metastore.peerIssuer" .) "chart" }}
{{- $name := include "metastore.name" . }}
{{- $generation := int .Values.peerTls.generation }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $installed := dig "metadata" "annotations" "metastore/peerTls.generation" $generation $live | int }}
{{- if not (has (sub $generation $installed | int) (list -1 0 1)) }}
{{- fail (printf "peerTls.generation cannot change from %d to %d, because the members would not trust each other. Change it by one in each upgrade." $installed $generation) }}
{{- end }}

{{- $secrets := dict }}
{{- /* The previous generation stays, because pods that have not been updated yet still mount it. */}}
{{- range list (sub $generation 1) $generation (add1 $generation) }}
{{- with lookup "v1" "Secret" $.Release.Namespace (printf "%s-peer-tls-%d" $name .) }}{{ $_ := set $secrets .metadata.name .data }}{{ end }}
{{- end }}

{{- $current := include "metastore.peerSecret" . }}
{{- if not (hasKey $secrets $current) }}
{{- $previous := get $secrets (printf "%s-peer-tls-%d" $name (sub $generation 1)) }}
{{- if and $live (not $previous) }}
{{- fail (printf "the secret %s is missing, and the running members would not trust a new one. Restore it from `helm get manifest`, or restart all members with `kubectl delete statefulset %s` and an upgrade with force." $current $name) }}
{{- end }}
{{- $ca := "" }}
{{- $trusted := list }}
{{- if $previous }}
{{- $ca = buildCustomCert (get $previous "next-ca.crt") (get $previous "next-ca.key") }}
{{- $trusted = list (get $previous "issuer.crt" | b64dec) }}
{{- else }}
{{- $ca = genCA (printf "%s-peer-ca-%d" $name $generation) 7300 }}
{{- end }}
{{- $next := genCA (printf "%s-peer-ca-%d" $name (add1 $generation)) 7300 }}
{{- $certificate := genSignedCert (print $name "-peer") nil (list (print "*." (include "metastore.podDomain" .))) 3650 $ca }}
{{- $_ := set $secrets $current (dict
  "tls.crt" (b64enc $certificate.Cert)
  "tls.key" (b64enc $certificate.Key)
  "ca.crt" (concat $trusted (list $ca.Cert $next.Cert) | join "" | b64enc)
  "issuer.crt" (b64enc $ca.Cert)
  "next-ca.crt" (b64enc $next.Cert)
  "next-ca.key" (b64enc $next.Key)) }}
{{- end }}

{{- range $secret, $data := $secrets }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "metastore.metadata" (list $ (trimPrefix $name $secret)) | nindent 2 }}
type: kubernetes.io/tls
# `helm template` generates other keys each time. Kubernetes rejects them, so the members keep trusting each other.
immutable: true
data: {{ toJson $data }}
{{- end }}
{{- end }}
