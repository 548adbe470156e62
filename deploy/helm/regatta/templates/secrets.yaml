{{- /* Generated certificates and tokens. An upgrade keeps those that it finds. */ -}}
{{- $name := include "regatta.fullname" . }}
{{- $days := 3650 }}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) (not .Values.certManager.enabled) }}
{{- $authority := (lookup "v1" "Secret" .Release.Namespace (print $name "-ca")).data }}
{{- if not $authority }}
{{- $ca := genCA (print $name " CA") $days }}
{{- $authority = dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) }}
{{- end }}
{{- $names := include "regatta.certificateNames" . }}
{{- $checksum := print $names (get $authority "tls.crt") | sha256sum }}
{{- $found := lookup "v1" "Secret" .Release.Namespace (print $name "-tls") }}
{{- $data := $found.data }}
{{- if ne $checksum (dig "metadata" "annotations" "checksum/certificate" "" $found) }}
{{- $ca := buildCustomCert (get $authority "tls.crt") (get $authority "tls.key") }}
{{- $signed := genSignedCert $name (fromJson $names).ips (fromJson $names).dns $days $ca }}
{{- $data = dict "tls.crt" (b64enc $signed.Cert) "tls.key" (b64enc $signed.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "regatta.metadata" (list . "-ca" "node") | nindent 2 }}
type: kubernetes.io/tls
data:
  {{- toYaml $authority | nindent 2 }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "regatta.metadata" (list . "-tls" "node") | nindent 2 }}
  annotations:
    checksum/certificate: {{ quote $checksum }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}

{{- if and .Values.peerTLS.enabled (not .Values.peerTLS.existingSecret) (not .Values.certManager.enabled) }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (print $name "-peer-tls")).data }}
{{- if not $data }}
{{- /* The CA's key is not kept, so it signs nothing else. */}}
{{- $ca := genCA (print $name " peer CA") $days }}
{{- $signed := genSignedCert (print $name " peer") list list $days $ca }}
{{- $data = dict "tls.crt" (b64enc $signed.Cert) "tls.key" (b64enc $signed.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "regatta.metadata" (list . "-peer-tls" "node") | nindent 2 }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}

{{- if and .Values.acl.enabled (not .Values.acl.existingSecret) }}
{{- $found := (lookup "v1" "Secret" .Release.Namespace (print $name "-acl")).data | default dict }}
{{- $subjects := deepCopy .Values.acl.subjects }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "regatta.metadata" (list . "-acl" "node") | nindent 2 }}
data:
  {{- range $subject, $rights := dict "admin" (list "read" "write" "admin") "backup" (list "read") "follower" .Values.acl.followerRights }}
  {{- $token := get $found (print $subject "-token") | b64dec | trim | default (randAlphaNum 43) }}
  {{- $_ := set $subjects $subject (dict "token-sha256" (sha256sum $token) "grants" (list (dict "rights" $rights))) }}
  {{ $subject }}-token: {{ b64enc $token | quote }}
  {{- end }}
  access.yaml: {{ toYaml $subjects | b64enc | quote }}
{{- end }}
