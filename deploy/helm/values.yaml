# The values of the chart with their defaults. docs/operate/kubernetes.md explains how to run a cluster with it.

# The number of nodes. To add some, raise it; to remove some, decommission the ones with the highest numbers first. With
# 0, the whole cluster is stopped and keeps its data.
replicas: 3

image:
  repository: highwater
  # Empty: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets with credentials for the registry.
  pullSecrets: []

cluster:
  # The number of nodes that form a new cluster: 1, 3 or 5. Do not change it later; further nodes join.
  firstVoters: 3
  # The indexes of pods that lost their volume, such as [1] for the pod that ends in -1: they join under new node ids.
  rejoin: []

# Certificates and logins. Without them, every client that reaches the ports has full access.
security:
  # The name of a secret with tls.crt, tls.key and ca.crt, as cert-manager creates it. The certificate must be valid for
  # server and client authentication, and for the names *.RELEASE-nodes.NAMESPACE.svc and RELEASE.NAMESPACE.svc. Only
  # certificates for the first of these names can join the cluster.
  certificateSecret: ""
  # The first user, an administrator, and the name of a secret with its password under the key "password".
  firstUser: ""
  passwordSecret: ""
  # The user and group of the pods, and the group of their volumes. With null, and always on OpenShift, the platform
  # assigns them.
  userId: 10001

# The bucket for tiered storage and restores (docs/operate/tiered-storage.md).
bucket:
  # Such as s3://history/shop. Empty: none.
  url: ""
  # Empty: Amazon S3.
  endpoint: ""
  region: ""
  # The name of a secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""

# An existing service account for the pods, such as one with a role that may use the bucket.
serviceAccountName: ""

# Settings of every node (docs/reference/settings.md), such as {limits: {connections: 2000}}
settings: {}
# The same in TOML, as the documentation shows settings. `settings` takes precedence. This value needs Helm 3.17.
config: ""

# Further variables, volumes and mounts of the nodes, as in the specification of a pod.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

storage:
  # Empty: the default class of the Kubernetes cluster. Local or block storage; no NFS.
  class: ""
  size: 100Gi
  # What happens to the volumes when the release is deleted, and when it is scaled down: Retain or Delete.
  whenDeleted: Retain
  whenScaled: Retain

# Half of the memory is left to the page cache. Records in flight are limited by the memory limit.
resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 2Gi

stop:
  # How long a terminating pod waits until every partition has a majority without it, which is not the case while another
  # node is down or catching up. 0: it does not wait.
  waitSeconds: 300
  # How long it may then take to transfer leadership and finish requests.
  graceSeconds: 60

# Whether two nodes may run on one machine: hard (never), soft (if there is no other), or none.
antiAffinity: hard
# By default, the nodes are spread over zones as evenly as possible.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# The service for clients. Programs connect to it first, and then to the nodes themselves.
service:
  type: ClusterIP
  annotations: {}

# Port 6379, for the clients of Redis's streams and channels. It is off by default, so that an upgrade opens no port.
redis:
  enabled: false

# This policy admits the nodes themselves, the pods of the same namespace, and the clients listed here. It needs a network
# plugin that enforces policies.
networkPolicy:
  enabled: true
  # Further clients of gRPC, HTTP, Kafka, AMQP and Redis, such as an ingress controller, as in `from` of a NetworkPolicy:
  # [{namespaceSelector: {matchLabels: {team: shop}}}]
  clients: []
  # Who may reach only the HTTP port, to read metrics, in the same form. That port also serves the API and the console.
  # Empty: the pods with the label app.kubernetes.io/name=prometheus, in every namespace.
  metrics: []

# For the Prometheus operator, and for Grafana with the sidecar that loads dashboards from ConfigMaps.
monitoring:
  serviceMonitor:
    enabled: false
    interval: 30s
    # Labels by which your Prometheus selects it.
    labels: {}
    # Further fields of the endpoint, such as basicAuth and tlsConfig.
    endpoint: {}
  alerts:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
