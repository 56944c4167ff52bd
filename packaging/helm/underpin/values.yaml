# docs/guide/kubernetes.md shows how to use these values.

image:
  # The image that `cargo xtask package` makes, in your registry.
  repository: underpin
  # By default, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. A cluster is installed with 1 to 9. An upgrade with a higher number adds nodes.
# One with a lower number first moves the data off the last pods, so give it a long --timeout.
nodes: 3
# The number of nodes at the installation, which Helm looks up. A tool that only renders the chart,
# such as Argo CD, needs it here before `nodes` is changed.
founders: null

# Where a pod finds the zone that it tells the cluster:
#   pod       in its label topology.kubernetes.io/zone, which Kubernetes sets from 1.35 on
#   machines  also in that label of its machine, which Helm must be allowed to list
#   none      nowhere, so the zones of `underpin node zone` stay
zones: pod

# A Secret with the keys id, secret, key and password. By default it has the name of the release.
# Never replace its key, which seals the stored secrets.
secretName: ""

# The protocols to serve besides Redis and HTTP. RocketMQ's clients use grpc.
services: [zookeeper, kafka, mysql, s3, grpc, thrift]

tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt. With it, nodes and clients must use TLS.
  secretName: ""

# The addresses that clients are told, as a list of HOST:PORT with an entry for each node. Kafka's
# clients connect to every node, by default under its pod's name.
advertised: {}
#  kafka: [kafka-0.example.com:9092, kafka-1.example.com:9092, kafka-2.example.com:9092]

# The Service RELEASE-clients, which leads to every node that is ready.
service:
  type: ClusterIP
  annotations: {}

# A Service for each node, RELEASE-0 and so on, for clients outside Kubernetes.
nodeServices:
  enabled: false
  type: LoadBalancer
  annotations: {}

# Further settings of every node, by section. They override those of the chart.
settings: {}
#  kafka:
#    partitions: 6

persistence:
  size: 20Gi
  # By default, the cluster's default storage class.
  storageClass: ""

# A node sizes its caches from its memory limit.
resources:
  requests: { cpu: "1", memory: 4Gi }
  limits: { memory: 4Gi }

# With "required", no two nodes run on one machine. "preferred" allows that, for a trial.
antiAffinity: required
nodeSelector: {}
tolerations: []
podAnnotations: {}

disruptionBudget:
  # It lets Kubernetes evict one node at a time.
  enabled: true

archiver:
  enabled: false
  # s3://BUCKET/PREFIX, or a directory below /archive if claimName is set.
  location: ""
  # The S3 server, such as https://s3.example.com.
  s3Endpoint: ""
  # A PersistentVolumeClaim, which is mounted at /archive.
  claimName: ""
  # A Secret with the encryption key in archive.key. For S3, it may have AWS_REGION, and has
  # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY unless the pod has a role.
  secretName: ""
  # How far back a restore must be possible.
  keep: 14d
  # With 2, one archiver stands by. Both must reach the same location.
  replicas: 1
  resources:
    requests: { cpu: 250m, memory: 512Mi }
