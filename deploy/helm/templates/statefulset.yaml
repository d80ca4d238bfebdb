{{- $name := include "highwater.name" . }}
{{- $security := or (include "highwater.tls" .) (include "highwater.login" .) }}
{{- if and .Values.security.firstUser (not .Values.security.passwordSecret) }}
{{- fail "security.firstUser needs security.passwordSecret, the name of a secret with the key password" }}
{{- end }}
{{- /* A decommissioned node exits, so a pod that is still ready may hold replicas that the cluster needs. */}}
{{- $replicas := int .Values.replicas }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if gt $replicas 0 }}
{{- range $index := untilStep $replicas $running 1 }}
{{- $pod := printf "%s-%d" $name $index }}
{{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "replicas is %d, but the node of pod %s still serves: run `highwater cluster decommission` for it first" $replicas $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- $own := printf "$(POD_NAME).%s-nodes.%s.svc" $name .Release.Namespace }}
{{- $scheme := ternary "HTTPS" "HTTP" (not (empty (include "highwater.tls" .))) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "highwater.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No node is ready before a majority of them runs, so all have to start at once.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.storage.whenDeleted }}
    whenScaled: {{ .Values.storage.whenScaled }}
  selector:
    matchLabels: {{- include "highwater.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "highwater.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.stop.waitSeconds .Values.stop.graceSeconds }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      automountServiceAccountToken: false
      # Otherwise Kubernetes sets environment variables for every service of the namespace, and those of a service named
      # "highwater" would be read as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        {{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
        {{- with .Values.security.userId }}
        runAsUser: {{ int64 . }}
        runAsGroup: {{ int64 . }}
        fsGroup: {{ int64 . }}
        {{- end }}
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: highwater
          image: {{ include "highwater.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server, --config, /etc/highwater/pods/$(POD_NAME).toml]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Empty where Kubernetes does not copy the zone of a machine to its pods.
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # Commands in this container connect to its own node, and need no login there.
            - name: HIGHWATER_SERVER
              value: {{ if $security }}unix:/var/lib/highwater/data/local.sock{{ else }}{{ $own }}:7400{{ end }}
            {{- range $variable, $value := include "highwater.settings" . | fromYaml }}
            - name: {{ $variable }}
              value: {{ $value | quote }}
            {{- end }}
            {{- with $secret := (.Values.bucket).credentialsSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - name: {{ . }}
              valueFrom:
                secretKeyRef:
                  name: {{ $secret }}
                  key: {{ . }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: grpc
              containerPort: 7400
            - name: nodes
              containerPort: 7401
            - name: http
              containerPort: 7480
            - name: kafka
              containerPort: 9092
            - name: amqp
              containerPort: 5672
            {{- if (.Values.redis).enabled }}
            - name: redis
              containerPort: 6379
            {{- end }}
          # Succeeds from the start, even while the node recovers its logs and waits for other nodes.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
              scheme: {{ $scheme }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Depends only on this node, not on the others.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: {{ $scheme }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          {{- if gt (int .Values.stop.waitSeconds) 0 }}
          lifecycle:
            preStop:
              exec:
                # Over the socket of the node, where no login is needed. Afterwards, SIGTERM makes the node transfer
                # leadership.
                command:
                  - highwater
                  - cluster
                  - can-stop
                  - --wait={{ .Values.stop.waitSeconds }}s
                  - --server=unix:/var/lib/highwater/data/local.sock
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/highwater
            - name: pods
              mountPath: /etc/highwater/pods
              readOnly: true
            {{- if .Values.security.certificateSecret }}
            - name: tls
              mountPath: /etc/highwater/tls
              readOnly: true
            {{- end }}
            {{- if .Values.security.firstUser }}
            - name: first-user
              mountPath: /etc/highwater/first-user
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: pods
          configMap:
            name: {{ $name }}
        {{- with .Values.security.certificateSecret }}
        - name: tls
          secret:
            secretName: {{ . }}
        {{- end }}
        {{- if .Values.security.firstUser }}
        - name: first-user
          secret:
            secretName: {{ .Values.security.passwordSecret }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- if ne .Values.antiAffinity "none" }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "highwater.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "highwater.selector" . | nindent 20 }}
          {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "highwater.selector" . | nindent 14 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "highwater.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
