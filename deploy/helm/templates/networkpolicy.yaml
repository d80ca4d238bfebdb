{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "highwater.name" . }}
  labels: {{- include "highwater.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "highwater.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: nodes
      from:
        - podSelector:
            matchLabels: {{- include "highwater.selector" . | nindent 14 }}
    - ports:
        - port: grpc
        - port: http
        - port: kafka
        - port: amqp
        {{- if (.Values.redis).enabled }}
        - port: redis
        {{- end }}
      from:
        - podSelector: {}
        {{- with .Values.networkPolicy.clients }}{{ toYaml . | nindent 8 }}{{ end }}
    - ports:
        - port: http
      from:
        {{- if .Values.networkPolicy.metrics }}
        {{- toYaml .Values.networkPolicy.metrics | nindent 8 }}
        {{- else }}
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/name: prometheus
        {{- end }}
{{- end }}
