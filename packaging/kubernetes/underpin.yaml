# A cluster of three nodes without TLS. The Helm chart in packaging/helm also has TLS, addresses for
# clients outside Kubernetes, and the archiver. Create the secrets first:
#
#   kubectl create secret generic underpin --from-literal=id=$(openssl rand -hex 16) \
#     --from-literal=secret=$(openssl rand -hex 32) --from-literal=key=$(openssl rand -hex 32) \
#     --from-literal=password=$(openssl rand -hex 16)
#   kubectl apply -f underpin.yaml
#
# The key seals the secrets of access keys, so never replace it. If the nodes already have a key from
# a file of your own, the Secret must hold that key.
#
# Clients connect to underpin-clients, and log in as "default" or as a user that you have created.
# All three pods must run once for the cluster to form.
#
# A pod that has lost its volume stays unready and says so in its log. To bring it back:
#
#   kubectl exec underpin-1 -- sh /etc/underpin/cli node replace --config /etc/underpin/underpin.toml
#
# If two pods have lost their volumes, first let the third continue alone. Pod 0 is node 1:
#
#   kubectl exec underpin-0 -- sh /etc/underpin/cli recover --lost 2,3 --yes
apiVersion: v1
kind: ConfigMap
metadata:
  name: underpin
data:
  underpin.toml: |
    [node]
    data = "/data/node"

    [listen]
    resp = "0.0.0.0:6379"
    zookeeper = "0.0.0.0:2181"
    peer = "0.0.0.0:7400"
    http = "0.0.0.0:7480"
    http_open_to = "anyone"
    kafka = "0.0.0.0:9092"
    mysql = "0.0.0.0:3306"
    s3 = "0.0.0.0:9000"
    grpc = "0.0.0.0:8081"
    thrift = "0.0.0.0:9190"

    [cluster]
    secret_file = "/run/underpin/secret"
    peers = { 1 = "underpin-0.underpin:7400", 2 = "underpin-1.underpin:7400", 3 = "underpin-2.underpin:7400" }

    [auth]
    password_file = "/run/underpin/password"
    login = "required"
    metrics = "login"

    [secrets]
    key_file = "/run/underpin/key"

    [audit]
    file = "/data/node/audit.log"
    rotate_bytes = "128 MiB"
    key_writes = "off"

    [storage]
    # As much as the pod requests. Without a limit, it would size itself for the whole machine.
    memory_bytes = "1 GiB"

    [sql]
    account_hosts = "enforce"
  # Runs any command with this pod's settings and the cluster's addresses and password.
  cli: |
    export UNDERPIN_NODE__ID=$((${HOSTNAME##*-} + 1))
    export UNDERPIN_LISTEN__RESP_ADVERTISED="$HOSTNAME.underpin:6379"
    export UNDERPIN_LISTEN__KAFKA_ADVERTISED="$HOSTNAME.underpin.$POD_NAMESPACE.svc:9092"
    export UNDERPIN_ENDPOINT=underpin-0.underpin:6379,underpin-1.underpin:6379,underpin-2.underpin:6379
    export UNDERPIN_PASSWORD="${UNDERPIN_PASSWORD:-$(cat /run/underpin/password)}"
    exec underpin "$@"
  run: |
    # An empty volume is formatted only if the other nodes confirm that this node is new.
    sh /etc/underpin/cli node bootstrap --config /etc/underpin/underpin.toml &
    trap 'kill $!; wait; exit 1' TERM
    wait $! || exit
    exec sh /etc/underpin/cli server --config /etc/underpin/underpin.toml
---
# Names for each pod, before it is ready: the nodes need them to find each other.
apiVersion: v1
kind: Service
metadata:
  name: underpin
  labels: { app: underpin }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: underpin }
  ports:
    - { name: peer, port: 7400 }
    - { name: http, port: 7480 }
---
apiVersion: v1
kind: Service
metadata:
  name: underpin-clients
spec:
  selector: { app: underpin }
  ports:
    - { name: redis, port: 6379 }
    - { name: http, port: 7480 }
    - { name: zookeeper, port: 2181 }
    - { name: kafka, port: 9092 }
    - { name: mysql, port: 3306 }
    - { name: s3, port: 9000 }
    - { name: grpc, port: 8081 }
    - { name: thrift, port: 9190 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: underpin
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: underpin }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: underpin
spec:
  serviceName: underpin
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: underpin }
  template:
    metadata:
      labels: { app: underpin }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7480"
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: underpin }
      containers:
        - name: underpin
          image: underpin
          command: ["sh", "/etc/underpin/run"]
          env:
            - name: UNDERPIN_CLUSTER__ID
              valueFrom:
                secretKeyRef: { name: underpin, key: id }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: peer, containerPort: 7400 }
            - { name: http, containerPort: 7480 }
            - { name: zookeeper, containerPort: 2181 }
            - { name: kafka, containerPort: 9092 }
            - { name: mysql, containerPort: 3306 }
            - { name: s3, containerPort: 9000 }
            - { name: grpc, containerPort: 8081 }
            - { name: thrift, containerPort: 9190 }
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          resources:
            requests: { cpu: "1", memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/underpin }
            - { name: secret, mountPath: /run/underpin }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: { name: underpin }
        - name: secret
          secret: { secretName: underpin, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests: { storage: 20Gi }
