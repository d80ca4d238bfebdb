# Draining a machine evicts one node at a time, and only while all others are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "highwater.name" . }}
  labels: {{- include "highwater.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "highwater.selector" . | nindent 6 }}
