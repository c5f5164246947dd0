# The values of the MetaStore chart. docs/operations/kubernetes.md shows how to use them.

image:
  # The repository to which you pushed the image of deploy/docker/Dockerfile.
  repository: metastore
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of the secrets for pulling the image.
  pullSecrets: []

# Number of members. Raising it adds members. Before you lower it, remove the members as the guide describes.
replicas: 3

# Whether the pods create a new cluster if all their volumes are empty. Set it to false after the installation, so
# that the pods wait for a restore if all volumes are ever lost.
bootstrap: true

# The DNS domain of the Kubernetes cluster. It is part of the members' URLs and cannot be changed later.
clusterDomain: cluster.local

storage:
  # memory or rocksdb. Both are durable. The engine is fixed when a volume is first used.
  engine: memory
  # Size and storage class of each member's volume. Kubernetes rejects later changes of these two values.
  size: 8Gi
  className: ""
  # Storage quota in bytes. 0 selects 2 GiB. The memory engine lowers the quota to what fits in the memory limit.
  quotaBytes: 0
  # How much history to keep. "0" disables automatic compaction.
  autoCompactionRetention: 1h

resources:
  requests:
    cpu: 500m
  limits:
    # Kubernetes also uses this limit as the request. With the memory engine, 2Gi gives a quota of about 790 MiB.
    memory: 2Gi

# Mutual TLS for clients and between members. It cannot be turned on or off after the installation.
tls:
  enabled: false
  # Names of three secrets, each with the keys tls.crt, tls.key and ca.crt. They default to NAME-server-tls,
  # NAME-peer-tls and NAME-client-tls. The pods and the backup job use the client certificate.
  serverSecret: ""
  peerSecret: ""
  clientSecret: ""
  certManager:
    # Makes cert-manager create and renew the three secrets.
    enabled: false
    # Issuers, such as {name: my-ca, kind: ClusterIssuer}. For each one that is empty, the chart creates a CA.
    # Use two different CAs, because a certificate from the peer CA can act as a member.
    clientIssuerRef: {}
    peerIssuerRef: {}

auth:
  # Creates the user root and enables authentication.
  enabled: false
  # Name of a secret whose key "password" holds the password of root.
  rootPasswordSecret: ""

backup:
  enabled: false
  # Name of the PersistentVolumeClaim that stores the backups. The chart neither creates nor deletes it.
  existingClaim: ""
  schedule: "0 * * * *"
  # Number of backups to keep.
  keep: 24
  resources:
    requests:
      cpu: 100m
    limits:
      memory: 512Mi

# These two need the Prometheus Operator. Their labels must match the selectors of your Prometheus.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  # The URL of a copy of the MetaStore repository, ending in a slash. It makes the alerts' runbook links absolute.
  runbookBaseUrl: ""
  labels: {}

# required puts each member on a node of its own. preferred lets members share a node if there are too few nodes.
antiAffinity: required
# The members are spread over the values of this node label. Use topology.kubernetes.io/zone for zones.
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Time that a member may take to load its data before Kubernetes restarts it, in seconds.
startupTimeoutSeconds: 600

# Further server flags as environment variables, such as {name: ETCD_LOG_LEVEL, value: debug}.
extraEnv: []

# The image runs with any user id. On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
