{{- $founders := include "underpin.founders" . | int }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "underpin.labels" . | nindent 4 }}
data:
  {{- range until (int .Values.nodes) }}
  {{ $.Release.Name }}-{{ . }}.toml: |
    {{- include "underpin.config" (list $ $founders .) | nindent 4 }}
  {{- end }}
  connect: |
    export UNDERPIN_ENDPOINT={{ include "underpin.endpoints" . }}
    {{- if .Values.tls.secretName }}
    export UNDERPIN_CA_FILE=/run/underpin-tls/ca.crt
    {{- end }}
    export UNDERPIN_PASSWORD="${UNDERPIN_PASSWORD:-$(cat /run/underpin/password)}"
  # Runs any command with the cluster's addresses and password.
  cli: |
    . /etc/underpin/connect
    if test -e /data/member; then . /data/member; fi
    exec underpin "$@"
  founders: {{ $founders | quote }}
  {{- if eq (toString .Values.zones) "machines" }}
  zones: |
    {{- range (lookup "v1" "Node" "" "").items }}
    {{ .metadata.name }} {{ dig "labels" "topology.kubernetes.io/zone" "" .metadata }}
    {{- end }}
  {{- end }}
  run: |
    {{- .Files.Get "files/run.sh" | nindent 4 }}
