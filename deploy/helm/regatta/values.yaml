# docs/kubernetes.md explains these values; values.schema.json checks them.

# 1, 3, 5, 7 or 9. Change it with `helm upgrade`: a hook removes members before their pods go.
replicas: 3

image:
  repository: regatta
  tag: ""  # default: the chart's appVersion
  digest: ""  # takes precedence over the tag
  pullPolicy: IfNotPresent
  pullSecrets: []  # names of Secrets

fullnameOverride: ""  # the prefix of all names; default: the release name, with "-regatta" or the alias
clusterDomain: cluster.local
clusterName: ""  # shown in statuses and to other clusters; default: the release name
clusterId: 1  # change it only for `regatta recover`
logLevel: INFO

# Further settings of the nodes, as in their configuration file: {api: {workers: 2}}.
# The chart's own settings take precedence.
config: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Runs `sleep` instead of the nodes, for `regatta check` and `regatta recover`. Delete all pods
# after each change: a rolling update would wait for a majority.
maintenance: false

# Kubernetes does not allow changing these two after the installation.
persistence:
  size: 10Gi
  storageClass: ""  # default: that of the Kubernetes cluster

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}  # includes the page cache, which should hold the frequently read data

# TLS on the API and etcd ports. By default, the chart generates a CA and a certificate.
tls:
  enabled: true
  existingSecret: ""  # with tls.crt, tls.key and ca.crt
  extraNames: []  # further DNS names and IP addresses for a generated or issued certificate
  clientCASecret: ""  # with ca.crt; clients then need a certificate from this CA

# Mutual TLS between the nodes. Its CA must not sign certificates for anything else.
peerTLS:
  enabled: true
  existingSecret: ""  # with tls.crt, tls.key and ca.crt

# Lets cert-manager issue and renew the certificates for which no Secret is named.
certManager:
  enabled: false
  issuerRef: {}  # for the API certificate; default: a CA of this release

# By default, the chart generates an ACL file with the subjects admin, backup and follower.
acl:
  enabled: true
  subjects: {}  # further subjects, as in the ACL file
  followerRights: [read]  # write accepts the writes that followers forward; failover allows switchovers
  existingSecret: ""  # with access.yaml, and for scheduled backups backup-token

# With leaderAddresses, this release is a follower cluster. A leader cluster needs the Secrets for a switchover.
follower:
  leaderAddresses: []  # such as us-regatta.kv.svc.cluster.local:8443
  caSecret: ""  # with ca.crt; default: the system's CAs
  certSecret: ""  # with tls.crt and tls.key
  tokenSecret: ""
  tokenKey: follower-token

kafka:
  brokers: []
  topics: []
  groupId: ""  # default: the namespace and the name prefix
  tlsSecret: ""  # with tls.crt, tls.key and ca.crt
  propertiesSecret: ""  # with the key properties: one librdkafka key=value on each line

# Serves a table through etcd's API on port 2379.
etcd:
  enabled: false
  table: etcd

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  enabled: true
  # Who may reach the API and etcd ports, and who may reach the admin port. An empty list admits nobody.
  clients:
    - podSelector: {}
  monitoring:
    - namespaceSelector: {}
      podSelector:
        matchLabels: {app.kubernetes.io/name: prometheus}

# Both need the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

backup:
  enabled: false
  url: ""  # s3://bucket/path
  schedule: "17 * * * *"
  fullEvery: 24h  # the runs in between are incremental
  keep: 7  # full backups, each with its increments
  verify: false  # replay each new backup, and compare it with the cluster, before older ones are deleted
  tmpSize: 256Mi  # verify sorts the increments of a table there
  alertAfterHours: 3
  timeoutSeconds: 21600
  credentialsSecret: ""  # its keys become variables, such as AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL
  caSecret: ""  # with the ca.crt of the S3 server
  clientCertSecret: ""  # with tls.crt and tls.key; needed with tls.clientCASecret
  extraEnv: []
  serviceAccountAnnotations: {}  # for workload identity
  podLabels: {}  # these two add to those in `jobs`
  podAnnotations: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 512Mi}

antiAffinity: preferred  # required: never two pods on one machine
affinity: {}  # replaces antiAffinity
topologySpreadConstraints: []  # default: spread over the zones if possible
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}  # these two are for the nodes' pods
podLabels: {}
terminationGracePeriodSeconds: 45
podDisruptionBudget:
  enabled: true

# For the pods of all Jobs, including backups.
jobs:
  podAnnotations: {}
  podLabels: {}

# istio or linkerd, if the pods are in that mesh. It opens the mesh's port in the network policy, but injects no proxy.
serviceMesh: ""

# On OpenShift, the ids 1000 below are left out, so that it assigns its own. auto detects it; or true or false.
openShift: auto

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
