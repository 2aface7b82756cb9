# An ensemble of three servers. Clients connect to vivarium:2181.
#
# No image is published. Build one in the root of the repository, and load it into your cluster's nodes (`kind load
# docker-image`, `minikube image load`), or push it to your registry and change `image` below:
#   docker build -f xtask/packaging/container/Dockerfile -t localhost/vivarium:0.3.0 .
#   kubectl apply -f xtask/packaging/kubernetes/vivarium.yaml
#
# Change this only while all pods are ready: a rolling update can stop a second pod while one is down.
# To scale, change `replicas` and ZOO_SERVERS, apply, and run `kubectl delete pods -l app=vivarium`. See docs/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: vivarium
spec:
  selector: { app: vivarium }
  ports:
    - { name: client, port: 2181 }
---
# Servers must find each other before they are ready. A new ensemble waits for all of its servers. With
# ZOO_NEW_ENSEMBLE=yes two of three are enough; remove that variable once the ensemble serves.
apiVersion: v1
kind: Service
metadata:
  name: vivarium-servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: vivarium }
  ports:
    - { name: quorum, port: 2888 }
    - { name: election, port: 3888 }
    - { name: metrics, port: 7000 }
---
# Whoever reaches the quorum and election ports can pose as a server. Every port that is not listed here is closed too.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: vivarium
spec:
  podSelector:
    matchLabels: { app: vivarium }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: vivarium }
      ports:
        - { protocol: TCP, port: 2888 }
        - { protocol: TCP, port: 3888 }
    - ports:
        - { protocol: TCP, port: 2181 }
        - { protocol: TCP, port: 7000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: vivarium
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: vivarium }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: vivarium
spec:
  serviceName: vivarium-servers
  replicas: 3
  podManagementPolicy: Parallel
  # DNS may cache a pod's old address for so long.
  minReadySeconds: 30
  selector:
    matchLabels: { app: vivarium }
  template:
    metadata:
      labels: { app: vivarium }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7000"
    spec:
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: vivarium }
      containers:
        - name: vivarium
          image: localhost/vivarium:0.3.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # The server ID is the pod's ordinal plus 1.
          command:
            - sh
            - -c
            - ZOO_MY_ID=$((${HOSTNAME##*-} + 1)) exec /docker-entrypoint.sh serve
          env:
            - name: ZOO_SERVERS
              value: >-
                server.1=vivarium-0.vivarium-servers:2888:3888;2181
                server.2=vivarium-1.vivarium-servers:2888:3888;2181
                server.3=vivarium-2.vivarium-servers:2888:3888;2181
            - { name: ZOO_LISTEN_ALLIPS_ENABLED, value: "yes" }
            - { name: ZOO_ENABLE_PROMETHEUS_METRICS, value: "yes" }
            - { name: ZOO_ADMIN_SERVER_ADDRESS, value: 127.0.0.1 }
          ports:
            - { name: client, containerPort: 2181 }
            - { name: quorum, containerPort: 2888 }
            - { name: election, containerPort: 3888 }
            - { name: metrics, containerPort: 7000 }
          # Ready means serving clients, which requires a quorum.
          readinessProbe:
            exec: { command: [vivarium, status, --config, /conf/zoo.cfg] }
            periodSeconds: 5
            timeoutSeconds: 5
          # The client port opens only after the server has loaded its data.
          startupProbe:
            exec: { command: [vivarium, status, --live, --config, /conf/zoo.cfg] }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          # Live means answering at all. Restarting the survivors of a lost quorum would not help.
          livenessProbe:
            exec: { command: [vivarium, status, --live, --config, /conf/zoo.cfg] }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            # The server takes its memory limit from this. Half of it is for znodes.
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: configuration, mountPath: /conf }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - { name: configuration, emptyDir: {} }
        - { name: temporary, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
