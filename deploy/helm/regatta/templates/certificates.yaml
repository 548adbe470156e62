{{- /* A CA of this release. Takes a list of the root context and the suffix of its name. */ -}}
{{- define "regatta.authority" }}
{{- $name := include "regatta.fullname" (first .) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "regatta.metadata" (append . "node") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }}{{ last . }}
  secretName: {{ $name }}{{ last . }}
  duration: 87600h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "regatta.metadata" (append . "node") | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}{{ last . }}}
{{- end }}

{{- if .Values.certManager.enabled }}
{{- $name := include "regatta.fullname" . }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "regatta.metadata" (list . "-self-signed" "node") | nindent 2 }}
spec:
  selfSigned: {}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $names := include "regatta.certificateNames" . | fromJson }}
{{- if not .Values.certManager.issuerRef }}
{{- include "regatta.authority" (list . "-ca") }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "regatta.metadata" (list . "-tls" "node") | nindent 2 }}
spec:
  commonName: {{ $name }}
  secretName: {{ $name }}-tls
  dnsNames: {{ toJson $names.dns }}
  ipAddresses: {{ toJson $names.ips }}
  usages: [digital signature, server auth]
  {{- /* A node warns 30 days before its certificate expires. */}}
  duration: 2160h
  renewBefore: 1080h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {{ .Values.certManager.issuerRef | default (dict "kind" "Issuer" "name" (print $name "-ca")) | toJson }}
{{- end }}

{{- if and .Values.peerTLS.enabled (not .Values.peerTLS.existingSecret) }}
{{- /* Nodes accept every certificate of this CA, so it is never a shared issuer. */}}
{{- include "regatta.authority" (list . "-peer-ca") }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "regatta.metadata" (list . "-peer-tls" "node") | nindent 2 }}
spec:
  commonName: {{ $name }}-peer
  secretName: {{ $name }}-peer-tls
  usages: [digital signature, server auth, client auth]
  duration: 2160h
  renewBefore: 1080h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {kind: Issuer, name: {{ $name }}-peer-ca}
{{- end }}
{{- end }}
