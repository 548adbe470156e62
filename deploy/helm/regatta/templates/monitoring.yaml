{{- $name := include "regatta.fullname" . }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{- $metadata := include "regatta.metadata" (list . "" "node") | fromYaml }}
metadata:
  {{- merge $metadata (dict "labels" .Values.serviceMonitor.labels) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "regatta.selector" (list . "peers") | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $name }}}
        {{- /* Unlike its address, a pod's name outlasts a restart. */}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}

{{- if .Values.prometheusRule.enabled }}
{{- $own := printf "namespace=%q, job=%q" .Release.Namespace $name }}
{{- $hours := int .Values.backup.alertAfterHours }}
{{- $rules := regexReplaceAllLiteral "job=~\"[^\"]*\"" (.Files.Get "files/rules.yml") $own }}
{{- if .Values.backup.enabled }}
{{- $rules = replace "26 * 3600" (printf "%d * 3600" $hours) $rules }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{- $metadata := include "regatta.metadata" (list . "" "node") | fromYaml }}
metadata:
  {{- merge $metadata (dict "labels" .Values.prometheusRule.labels) | toYaml | nindent 2 }}
spec:
  groups:
    {{- (fromYaml $rules).groups | required "files/rules.yml must be a link to deploy/prometheus/rules.yml" | toYaml | nindent 4 }}
    - name: regatta-release
      rules:
        - alert: RegattaAbsent
          expr: 'absent(up{ {{- $own -}} })'
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: Prometheus finds no pod of {{ $name }}
            description: Check that the pods are running, and that Prometheus selects the ServiceMonitor.
        {{- if .Values.backup.enabled }}
        - alert: RegattaNeverBackedUp
          expr: 'max by (namespace, job) (regatta_backup_last_success_timestamp_seconds{ {{- $own -}} }) == 0'
          for: {{ $hours }}h
          labels: {severity: warning}
          annotations:
            summary: No scheduled backup of {{ $name }} has succeeded yet
            description: See the logs of the Jobs of the CronJob {{ $name }}-backup.
        {{- end }}
{{- end }}
