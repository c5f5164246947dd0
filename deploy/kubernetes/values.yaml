# The values of the MetaStore chart. docs/operations/kubernetes.md shows how to use them.

# NAME, which the objects' names start with, is RELEASE-metastore, or RELEASE if that contains "metastore". nameOverride
# replaces "metastore" in it, and fullnameOverride replaces all of it. Neither can be changed later.
nameOverride: ""
fullnameOverride: ""
# Labels for all objects and pods. podLabels are for the pods only.
commonLabels: {}

global:
  # A registry to put in front of image.repository.
  imageRegistry: ""

image:
  # The repository to which you pushed the image of deploy/docker/Dockerfile.
  repository: metastore
  # Defaults to the chart's appVersion.
  tag: ""
  # A digest such as sha256:..., which takes the place of the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of the secrets for pulling the image.
  pullSecrets: []

# Number of members: 1, or 3 to 9. An upgrade or a rollback adds and removes members to match it.
replicas: 3

# A new number other than 0 lets one change proceed although members are down, which can end the quorum. Later changes
# with the same number are checked again.
force: 0

# The name of the pod whose volume has the newest data after the loss of a majority. The cluster is rebuilt from it.
recoverFrom: ""

# The DNS domain of the Kubernetes cluster. It is part of the members' URLs and cannot be changed later.
clusterDomain: cluster.local

storage:
  # memory or rocksdb. Both are durable. The engine is fixed when a volume is first used.
  engine: memory
  # Size and storage class of each member's volume. The guide shows how to grow the volumes. The class is fixed.
  # The change log, which undo reads, takes up to a tenth of the volume, and at most 4 GiB.
  size: 10Gi
  className: ""
  # Storage quota in bytes. 0 selects 2 GiB. The memory engine lowers the quota to what fits in the memory limit.
  quotaBytes: 0
  # How much history the store keeps for watches. The change log keeps the older changes. "0" disables automatic compaction.
  autoCompactionRetention: 1h

resources:
  requests:
    cpu: 500m
  limits:
    # Kubernetes also uses this limit as the request. With the memory engine, 2Gi gives a quota of about 790 MiB.
    memory: 2Gi

# Mutual TLS between the members, which is always on.
peerTls:
  # Name of a secret with the keys tls.crt, tls.key and ca.crt, for *.NAME-headless.NAMESPACE.svc.CLUSTERDOMAIN. It
  # defaults to NAME-peer-tls.
  secret: ""
  certManager:
    # Makes cert-manager create and renew the secret.
    enabled: false
    # An issuer, such as {name: my-ca, kind: ClusterIssuer}. If it is empty, the chart creates a CA. Do not use the
    # clients' CA, because a certificate from this one can act as a member.
    issuerRef: {}

# Mutual TLS for clients. A cluster that is installed with it, and without allowPlaintext, has authentication enabled
# from the start. The common name of a client's certificate is its user name.
tls:
  enabled: true
  # Also accepts clients without TLS, on the same port. An upgrade that turns TLS on or off must pass through this state.
  # Enable authentication before you turn this off, or the members will serve only the administrator.
  allowPlaintext: false
  # Names of two secrets, each with the keys tls.crt, tls.key and ca.crt. They default to NAME-server-tls and
  # NAME-client-tls. The chart's own pods use the client certificate.
  serverSecret: ""
  clientSecret: ""
  # The common name of that client certificate. A new cluster gives this user the root role.
  admin: admin
  # Whether the server secret also has a revocation list, under the key ca.crl. Ignored with cert-manager.
  revocationList: true
  certManager:
    # Makes cert-manager create and renew the two secrets.
    enabled: false
    # An issuer, such as {name: my-ca, kind: Issuer}. If it is empty, the chart creates a CA. Do not use an issuer that
    # others can use, because a certificate with the common name root or admin has full access.
    issuerRef: {}

backup:
  enabled: false
  # Name of the PersistentVolumeClaim that stores the backups. The chart neither creates nor deletes it.
  existingClaim: ""
  schedule: "0 * * * *"
  # Number of backups to keep.
  keep: 24
  # Age of the latest backup at which the alert MetaStoreBackupStale fires. At most 336h.
  maxAge: 3h
  resources:
    requests:
      cpu: 100m
    limits:
      memory: 512Mi

# Runs an archiver, which copies every write to S3 or to a volume. See docs/operations/archive.md.
archive:
  enabled: false
  # The destination is either s3://BUCKET/PATH or a PersistentVolumeClaim, which the chart neither creates nor deletes.
  url: ""
  existingClaim: ""
  # Name of a secret with the AWS_* variables and HTTPS_PROXY. With an IAM role (see serviceAccount), it needs no keys.
  envSecret: ""
  # Public keys from `metastore archive keygen`. To store the data unencrypted instead, set plaintext.
  encryptTo: []
  plaintext: false
  # How often new writes are uploaded, and how far back restores must reach.
  interval: 5s
  keep: 7d
  # Size of the volume for pending uploads, of the class storage.className. It must hold a copy of the data.
  # Its claim, NAME-spool, outlasts the archiver's pod and `helm uninstall`.
  spoolSize: 8Gi
  resources:
    requests:
      cpu: 100m
    limits:
      memory: 512Mi

# Fills a new cluster with data. These values have no effect once the cluster has been created.
restore:
  # archive or backup. By default, the latest state is restored.
  from: ""
  # The source is either an s3:// URL or a PersistentVolumeClaim. For a backup, it defaults to backup.existingClaim.
  # It never defaults to the archive's destination, so that a copy of a cluster can read one archive and write another.
  url: ""
  existingClaim: ""
  # Name of a secret with the AWS_* variables. Defaults to archive.envSecret.
  envSecret: ""
  # A path within the claim, such as the file name of an earlier backup.
  path: ""
  # Name of a secret whose key "key.txt" decrypts the source.
  identitySecret: ""
  # The chain to restore, if the restore asks for one because the archive has several timelines.
  chain: ""
  # Further flags of `archive restore` or `snapshot restore`, such as [--at, "2026-12-24T09:30:00Z"].
  extraArgs: []

service:
  # ClusterIP, NodePort or LoadBalancer. The last two need an ipBlock in networkPolicy.clients.
  type: ClusterIP
  annotations: {}

# Only members can reach the peer port. The two lists have the format of a NetworkPolicy's "from".
networkPolicy:
  enabled: true
  # Who can reach the client port, besides the release's own pods. The default is every pod of the namespace.
  clients:
    - podSelector: {}
  # Who can reach the metrics port. An empty list admits everyone.
  metrics: []

# The account of all pods. To give it an IAM role that the check and a restore can use too, create it yourself, and set
# create to false.
serviceAccount:
  create: true
  # Defaults to NAME if the chart creates the account, and otherwise to the namespace's default account.
  name: ""
  annotations: {}

# The Jobs that run before and after a change.
hooks:
  # Requires that the secrets exist, and that the archive of an empty cluster has no data. Turn this off if a parent
  # chart or the same sync creates the secrets or the archive's claim, because they do not exist yet during the check.
  checkInstallation: true
  # Time after which the check before a change fails, in seconds. It includes pulling the image.
  checkTimeoutSeconds: 240
  # Use these to keep a service mesh from adding a sidecar that never exits. The other Jobs have them too.
  podAnnotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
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
# All pods get the nodeAffinity, and only the members get the rest. A podAntiAffinity replaces the one above.
affinity: {}
# A constraint without a labelSelector applies to the members.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Time that a member may take to load its data before Kubernetes restarts it, in seconds.
startupTimeoutSeconds: 600

# Further server flags as environment variables, such as {name: ETCD_LOG_LEVEL, value: debug}.
extraEnv: []
# Further volumes of all pods, for example for JWT keys, or for the CA of an S3 server that AWS_CA_BUNDLE names.
extraVolumes: []
extraVolumeMounts: []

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
