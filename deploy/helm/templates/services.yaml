{{- $name := include "highwater.name" . }}
{{- $tls := not (empty (include "highwater.tls" .)) }}
# For the first connection of clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "highwater.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "highwater.selector" . | nindent 4 }}
  ports:
    - name: grpc
      port: 7400
      targetPort: grpc
      appProtocol: {{ ternary "https" "kubernetes.io/h2c" $tls }}
    - name: kafka
      port: 9092
      targetPort: kafka
    - name: amqp
      port: 5672
      targetPort: amqp
    {{- if (.Values.redis).enabled }}
    - name: redis
      port: 6379
      targetPort: redis
    {{- end }}
    - name: http
      port: 7480
      targetPort: http
      appProtocol: {{ ternary "https" "http" $tls }}
---
# A DNS name for each node. Nodes must find each other before any is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "highwater.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "highwater.selector" . | nindent 4 }}
  ports:
    - name: grpc
      port: 7400
      targetPort: grpc
      appProtocol: {{ ternary "https" "kubernetes.io/h2c" $tls }}
    - name: nodes
      port: 7401
      targetPort: nodes
    - name: http
      port: 7480
      targetPort: http
      appProtocol: {{ ternary "https" "http" $tls }}
    - name: kafka
      port: 9092
      targetPort: kafka
    - name: amqp
      port: 5672
      targetPort: amqp
    {{- if (.Values.redis).enabled }}
    - name: redis
      port: 6379
      targetPort: redis
    {{- end }}
