{{/* The labels of the release's objects. */}}
{{- define "underpin.labels" -}}
app.kubernetes.io/name: underpin
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of the nodes' pods. */}}
{{- define "underpin.nodeLabels" -}}
{{ include "underpin.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "underpin.image" -}}
image: {{ printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{- define "underpin.secretName" -}}
{{ .Values.secretName | default .Release.Name }}
{{- end }}

{{/* The domain of the pods' names. */}}
{{- define "underpin.domain" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The ports for clients by the names of their settings, as JSON. */}}
{{- define "underpin.ports" -}}
{{- $usual := dict "resp" 6379 "http" 7480 "zookeeper" 2181 "kafka" 9092 "mysql" 3306 "s3" 9000 "grpc" 8081 "thrift" 9190 }}
{{- if .Values.tls.secretName }}
{{- $usual = mergeOverwrite $usual (dict "resp" 6380 "http" 7443 "zookeeper" 2281) }}
{{- end }}
{{- $ports := dict }}
{{- range concat (list "resp" "http") .Values.services }}
{{- $_ := set $ports . (get $usual .) }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* The same as the ports of a Service. */}}
{{- define "underpin.servicePorts" -}}
{{- range $name, $port := include "underpin.ports" . | fromJson }}
- { name: {{ $name }}, port: {{ $port }} }
{{- end }}
{{- end }}

{{/* Every node's address for the command line. */}}
{{- define "underpin.endpoints" -}}
{{- $scheme := ternary "rediss://" "" (not (empty .Values.tls.secretName)) }}
{{- $port := (include "underpin.ports" . | fromJson).resp }}
{{- range until (int .Values.nodes) }}
{{- if . }},{{ end }}{{ $scheme }}{{ $.Release.Name }}-{{ . }}.{{ include "underpin.domain" $ }}:{{ $port }}
{{- end }}
{{- end }}

{{/* What the pods of the nodes and of the archiver have in common. */}}
{{- define "underpin.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "underpin.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: ["ALL"] }
{{- end }}
