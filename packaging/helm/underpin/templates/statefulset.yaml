{{- $ports := include "underpin.ports" . | fromJson }}
{{- $scheme := ternary "HTTPS" "HTTP" (not (empty .Values.tls.secretName)) }}
{{- $founders := include "underpin.founders" . }}
{{- $zones := .Values.zones | default "pod" }}
{{- /* The number of nodes is not part of it, so adding and removing nodes restarts no other pod. */}}
{{- $restartsFor := list (include "underpin.config" (list . (int $founders) 0)) .Values.advertised (.Files.Get "files/run.sh") $zones }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "underpin.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.nodes }}
  # No node is ready before all have started once. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "underpin.nodeLabels" . | nindent 6 }}
      # A selector is immutable, so Kubernetes refuses another number of founding nodes.
      underpin/nodes: {{ $founders | quote }}
  template:
    metadata:
      labels:
        {{- include "underpin.nodeLabels" . | nindent 8 }}
        underpin/nodes: {{ $founders | quote }}
      annotations:
        # A changed setting restarts the pods.
        checksum/config: {{ toJson $restartsFor | sha256sum | quote }}
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ $ports.http | quote }}
        prometheus.io/scheme: {{ lower $scheme }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "underpin.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.settings | default dict | dig "limits" "drain_s" 0 | add 10 | max 30 }}
      affinity:
        podAntiAffinity:
          {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "underpin.nodeLabels" . | fromYaml)) }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $apart }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, podAffinityTerm: {{ toJson $apart }} }
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "underpin.nodeLabels" . | nindent 14 }}
      containers:
        - name: underpin
          {{- include "underpin.image" . | nindent 10 }}
          command: ["sh", "/etc/underpin/run"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- if ne $zones "none" }}
            - name: POD_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            - name: MACHINE
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            {{- end }}
            - name: UNDERPIN_CLUSTER__ID
              valueFrom:
                secretKeyRef: { name: {{ include "underpin.secretName" . }}, key: id }
          ports:
            - { name: peer, containerPort: 7400 }
            {{- range $name, $port := $ports }}
            - { name: {{ $name }}, containerPort: {{ $port }} }
            {{- end }}
          # A node may have a long log to read before it answers.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            periodSeconds: 2
          resources: {{ toJson .Values.resources }}
          {{- include "underpin.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/underpin }
            - { name: secret, mountPath: /run/underpin }
            {{- if .Values.tls.secretName }}
            - { name: tls, mountPath: /run/underpin-tls }
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: { name: {{ .Release.Name }} }
        - name: secret
          secret: { secretName: {{ include "underpin.secretName" . }}, defaultMode: 0440 }
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
