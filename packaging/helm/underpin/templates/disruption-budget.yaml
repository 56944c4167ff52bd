{{- if .Values.disruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "underpin.labels" . | nindent 4 }}
spec:
  # Shards have three replicas by default, however many nodes there are.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "underpin.nodeLabels" . | nindent 6 }}
{{- end }}
