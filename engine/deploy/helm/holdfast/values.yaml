image:
  # Required. Build it from engine/deploy/Containerfile.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of members. Changing it does not change the cluster's membership; see the README.
replicas: 3

# The nodes' configuration file, which is stored in a Secret. It needs the [auth] section that `engine keys new` prints.
config: ""
# Serve clients without authentication instead.
insecure: false

secrets:
  # Required. A Secret whose key `cluster.key` is the file from `engine cluster key`.
  clusterKey: ""
  # A Secret of type kubernetes.io/tls. It enables TLS for clients.
  tls: ""
  # A Secret of environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  environment: ""

backup:
  # s3://BUCKET/PREFIX. Each pod writes below its own name. If empty, no backups are taken.
  url: ""
  interval: 6h
  keep: 28

# The address that the nodes listen on. Use "[::]" in an IPv6 cluster.
listenAddress: 0.0.0.0
clusterDomain: cluster.local
ports:
  client: 7480
  peer: 7481

storage:
  size: 20Gi
  # Defaults to the cluster's default class.
  className: ""

# A node sizes its caches by its memory limit.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

# No two members run in the same domain of this node label. If empty, they may share a machine.
spreadBy: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
podAnnotations: {}
