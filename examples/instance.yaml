# Runs the program `instance` of docs/manual/guide/service.md in Kubernetes, with names and disks that last.
#
#   peerq cluster credentials cluster.pem
#   kubectl create secret generic instance --from-file=cluster.pem
#   kubectl apply -f instance.yaml
#
# Give clients cluster.public.pem and the last three addresses of the command, spelled as they are there.
# Replace `default` and `cluster.local` throughout if your namespace or your cluster's domain differs.
apiVersion: v1
kind: Service
metadata: {name: instance}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # peers must find each other before they are ready
  selector: {app: instance}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: instance}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: instance}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: instance}
spec:
  serviceName: instance
  replicas: 3
  podManagementPolicy: Parallel  # no pod is ready without the others
  selector:
    matchLabels: {app: instance}
  template:
    metadata:
      labels: {app: instance}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: instance}}
      securityContext: {fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch}
      shareProcessNamespace: true  # as process 1, the program would ignore SIGTERM until it has started
      containers:
        - name: instance
          image: instance
          workingDir: /etc/peerq
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: LOCALDOMAIN  # the name of an absent peer is not tried in the machine's search domains
              value: default.svc.cluster.local svc.cluster.local cluster.local
          command:
            - instance
            - /var/lib/peerq/data
            - https://0.0.0.0:9443
            - tls://$(POD).instance.default.svc.cluster.local:7400
            - tls://instance-0.instance.default.svc.cluster.local:7400
            - tls://instance-1.instance.default.svc.cluster.local:7400
            - tls://instance-2.instance.default.svc.cluster.local:7400
          livenessProbe:
            httpGet: {scheme: HTTPS, port: 9443, path: /healthz}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 9443, path: /readyz}
            periodSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /var/lib/peerq}
            - {name: keys, mountPath: /etc/peerq, readOnly: true}
      volumes:
        - name: keys
          secret: {secretName: instance, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}  # the program's max_disk_bytes is 8 GiB
