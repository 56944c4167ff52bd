apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "underpin.labels" . | nindent 4 }}
data:
  {{- range until (int .Values.nodes) }}
  {{ $.Release.Name }}-{{ . }}.toml: |
    {{- include "underpin.config" (list $ .) | nindent 4 }}
  {{- end }}
  # Runs any command with the cluster's addresses and password.
  cli: |
    export UNDERPIN_ENDPOINT={{ include "underpin.endpoints" . }}
    {{- if .Values.tls.secretName }}
    export UNDERPIN_CA_FILE=/run/underpin-tls/ca.crt
    {{- end }}
    export UNDERPIN_PASSWORD="${UNDERPIN_PASSWORD:-$(cat /run/underpin/password)}"
    exec underpin "$@"
  run: |
    # An empty volume is formatted only if the other nodes confirm that this node is new.
    sh /etc/underpin/cli node bootstrap --config "/etc/underpin/$POD_NAME.toml" &
    trap 'kill $!; wait; exit 1' TERM
    wait $! || exit
    exec underpin server --config "/etc/underpin/$POD_NAME.toml"
