{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "regatta.metadata" (list . "" "node") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "regatta.selector" (list . "node") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- range $port, $components := dict "5012" (list "node" "replicas") "8443" (list "node" "backup") }}
    - ports: [{port: {{ $port }}}]
      from:
        {{- range $components }}
        - podSelector:
            matchLabels:
              {{- include "regatta.selector" (list $ .) | nindent 14 }}
        {{- end }}
    {{- end }}
    {{- /* A rule with an empty list of sources would admit everyone. */}}
    {{- with .Values.networkPolicy.clients }}
    - ports: [{port: 8443}{{ if $.Values.etcd.enabled }}, {port: 2379}{{ end }}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 8079}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
