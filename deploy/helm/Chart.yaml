apiVersion: v2
name: highwater
description: A message broker and event log in one program; existing Kafka and RabbitMQ clients work
type: application
version: 0.4.0
# The tag of the image, unless image.tag sets another.
appVersion: 0.4.0
# The chart needs the pod index label, which Kubernetes sets from this version on.
kubeVersion: ">=1.28.0-0"
