{{- /*
Helm runs a hook before it changes the StatefulSet, and stops if the hook fails. A rollback runs the
hooks of the revision that it returns to, so every revision has that one. An upgrade needs it only if
it lowers the number of pods, which cannot be ruled out if the chart is only rendered.
*/}}
{{- $hooks := list "pre-rollback" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if or (gt (int (dig "spec" "replicas" 0 $running)) (int .Values.nodes)) (and (not $running) .Values.founders) }}
{{- $hooks = append $hooks "pre-upgrade" }}
{{- end }}
{{- range $hook := $hooks }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-{{ trimPrefix "pre-" $hook }}
  labels: {{- include "underpin.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Each attempt goes on where the last one has stopped.
  backoffLimit: 2
  template:
    metadata:
      labels:
        {{- include "underpin.labels" . | nindent 8 }}
        app.kubernetes.io/component: remove-nodes
    spec:
      {{- include "underpin.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: remove-nodes
          {{- include "underpin.image" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              {{- .Files.Get "files/remove-nodes.sh" | nindent 14 }}
          env:
            - { name: HOOK, value: {{ $hook }} }
            - { name: NODES, value: {{ int .Values.nodes | quote }} }
            - { name: DOMAIN, value: {{ include "underpin.domain" . }} }
            {{- include "underpin.clientEnvironment" . | nindent 12 }}
          resources:
            requests: { cpu: 50m, memory: 256Mi }
            limits: { memory: 256Mi }
          {{- include "underpin.containerSecurity" . | nindent 10 }}
          {{- if .Values.tls.secretName }}
          volumeMounts:
            - { name: ca, mountPath: /run/underpin-tls }
      volumes:
        {{- include "underpin.caVolume" . | nindent 8 }}
          {{- end }}
{{- end }}
{{- end }}
