apiVersion: v1
kind: Service
metadata:
  {{- include "regatta.metadata" (list . "" "api") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "regatta.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: api, port: 8443, targetPort: api}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379, targetPort: etcd}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "regatta.metadata" (list . "-peers" "peers") | nindent 2 }}
spec:
  clusterIP: None
  {{- /* Nodes connect to each other before they are ready. */}}
  publishNotReadyAddresses: true
  selector:
    {{- include "regatta.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: api, port: 8443, targetPort: api}
    - {name: raft, port: 5012, targetPort: raft}
    - {name: admin, port: 8079, targetPort: admin}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379, targetPort: etcd}
    {{- end }}
