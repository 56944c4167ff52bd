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

{{/* The number of nodes with which the cluster was installed. The StatefulSet's selector keeps it. */}}
{{- define "underpin.founders" -}}
{{- $founders := .Values.founders | default .Values.nodes }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $founders = get .spec.selector.matchLabels "underpin/nodes" }}
{{- if and $.Values.founders (ne (int $.Values.founders) (int $founders)) }}
{{- fail (printf "founders is %v, but the cluster was installed with %s nodes; change nodes instead" $.Values.founders $founders) }}
{{- end }}
{{- else }}
{{- if gt (int $founders) 9 }}
{{- fail (printf "nodes is %v, but a cluster is installed with at most 9; set founders to 3, and the others join" $founders) }}
{{- end }}
{{- end }}
{{- int $founders }}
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

{{/* The environment in which the command line reaches the cluster from another pod. */}}
{{- define "underpin.clientEnvironment" -}}
- name: UNDERPIN_ENDPOINT
  value: {{ include "underpin.endpoints" . | quote }}
- name: UNDERPIN_PASSWORD
  valueFrom:
    secretKeyRef: { name: {{ include "underpin.secretName" . }}, key: password }
{{- if .Values.tls.secretName }}
- { name: UNDERPIN_CA_FILE, value: /run/underpin-tls/ca.crt }
{{- end }}
{{- end }}

{{/* The volume with the file that it names. */}}
{{- define "underpin.caVolume" -}}
- name: ca
  secret:
    secretName: {{ .Values.tls.secretName }}
    items: [{ key: ca.crt, path: ca.crt }]
{{- end }}

{{/* What all pods have in common. */}}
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
