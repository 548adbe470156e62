{{- $name := include "regatta.fullname" . }}
{{- $replicas := int .Values.replicas }}
{{- $before := int (dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}

{{- /*
Creates the cluster if no volume has data, including the volumes that no pod uses now. It is not a
hook, because `helm install --wait` runs hooks only once the pods are ready. Every upgrade runs it
again, in case the installation has failed.
*/}}
{{- $volumes := $replicas }}
{{- range untilStep $replicas 9 1 }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}
{{- $volumes = add1 . }}
{{- end }}
{{- end }}
{{- if not .Values.maintenance }}
{{- $pod := include "regatta.replicasPod" (list . "init" $volumes) }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job cannot be changed, so a new pod needs a new name. */}}
  {{- $suffix := print $pod .Release.Revision | sha256sum | trunc 8 | printf "-init-%s" }}
  {{- include "regatta.metadata" (list . $suffix "replicas") | nindent 2 }}
spec:
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- /*
Remove members before their pods go. Only an upgrade that is known to shrink the cluster insists on
a response: any other must be able to repair a cluster that is down.
*/}}
{{- range $event := list "upgrade" "rollback" }}
{{- $arguments := list $ "scale" $replicas "--timeout=240" }}
{{- if or (eq $event "rollback") (le $before $replicas) }}
{{- $arguments = append $arguments "--if-running" }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "regatta.metadata" (list $ (print "-" $event) "replicas") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-{{ $event }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "regatta.replicasPod" $arguments | nindent 4 }}
{{- end }}
