{{- if .Values.archiver.enabled }}
{{- $archiver := .Values.archiver }}
{{- $location := required "archiver.location is not set; expected s3://BUCKET/PREFIX or /archive/NAME" $archiver.location }}
{{- $secret := required "archiver.secretName is not set; expected a Secret with the key archive.key" $archiver.secretName }}
{{- $inS3 := hasPrefix "s3://" $location }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-archiver
  labels: {{- include "underpin.labels" . | nindent 4 }}
spec:
  replicas: {{ $archiver.replicas }}
  # A volume may be attached to only one machine at a time.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "underpin.labels" . | nindent 6 }}
      app.kubernetes.io/component: archiver
  template:
    metadata:
      labels:
        {{- include "underpin.labels" . | nindent 8 }}
        app.kubernetes.io/component: archiver
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7490"
    spec:
      {{- include "underpin.pod" . | nindent 6 }}
      containers:
        - name: archiver
          {{- include "underpin.image" . | nindent 10 }}
          command:
            - underpin
            - archive
            - run
            - {{ $location | quote }}
            - --key-file=/run/underpin-archive/archive.key
            - --keep={{ $archiver.keep }}
            - --metrics=0.0.0.0:7490
          env:
            {{- include "underpin.clientEnvironment" . | nindent 12 }}
            {{- if $inS3 }}
            - name: AWS_ENDPOINT_URL
              value: {{ required "archiver.s3Endpoint is not set; expected a URL such as https://s3.example.com" $archiver.s3Endpoint | quote }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_REGION" }}
            - name: {{ . }}
              valueFrom:
                secretKeyRef: { name: {{ $secret }}, key: {{ . }}, optional: true }
            {{- end }}
            {{- end }}
          ports:
            - { name: metrics, containerPort: 7490 }
          resources: {{ toJson $archiver.resources }}
          {{- include "underpin.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: key, mountPath: /run/underpin-archive }
            {{- if .Values.tls.secretName }}
            - { name: ca, mountPath: /run/underpin-tls }
            {{- end }}
            {{- if not $inS3 }}
            - { name: archive, mountPath: /archive }
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: key
          secret:
            secretName: {{ $secret }}
            defaultMode: 0440
            items: [{ key: archive.key, path: archive.key }]
        {{- if .Values.tls.secretName }}
        {{- include "underpin.caVolume" . | nindent 8 }}
        {{- end }}
        {{- if not $inS3 }}
        - name: archive
          persistentVolumeClaim:
            claimName: {{ required "archiver.claimName is not set; a location below /archive needs a PersistentVolumeClaim" $archiver.claimName }}
        {{- end }}
{{- end }}
