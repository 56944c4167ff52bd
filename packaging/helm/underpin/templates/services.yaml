# Names for each pod, before it is ready: the nodes need them to find each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "underpin.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "underpin.nodeLabels" . | nindent 4 }}
  ports:
    - { name: peer, port: 7400 }
    {{- include "underpin.servicePorts" . | trim | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-clients
  labels: {{- include "underpin.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "underpin.nodeLabels" . | nindent 4 }}
  ports: {{- include "underpin.servicePorts" . | trim | nindent 4 }}
{{- if .Values.nodeServices.enabled }}
{{- range until (int .Values.nodes) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ . }}
  labels: {{- include "underpin.labels" $ | nindent 4 }}
  annotations: {{ toJson $.Values.nodeServices.annotations }}
spec:
  type: {{ $.Values.nodeServices.type }}
  # A node can lead partitions before it is ready.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ . }}
  ports: {{- include "underpin.servicePorts" $ | trim | nindent 4 }}
{{- end }}
{{- end }}
