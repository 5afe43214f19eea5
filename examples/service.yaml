# Runs service/service.cpp in Kubernetes, as instances without lasting disks. Its image needs curl.
#
#   peerq cluster credentials cluster.pem
#   kubectl create secret generic peerq --from-file=cluster.pem
#   kubectl apply -f service.yaml
#
# These pods only join a cluster. To form it, apply service_founders.yaml once.
# Replace `default` and `cluster.local` in both files if your namespace or your cluster's domain differs.
apiVersion: v1
kind: Service
metadata: {name: service}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # a successor must find the last voter, which is already terminating
  selector: {app: service}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: service}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: service}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: service}
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app: service}
  template:
    metadata:
      labels: {app: service}
    spec:
      terminationGracePeriodSeconds: 3720  # the hour for which run_and_leave may wait, and time to stop
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: service}}
      containers:
        - name: service
          image: service
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Members keep calling the absent founders. Without this, the resolver would also try their names
            # in the machine's search domains, which are outside the cluster.
            - name: LOCALDOMAIN
              value: default.svc.cluster.local svc.cluster.local cluster.local
          command:
            - example_service
            - --leave
            - "8080"
            - /var/lib/service/data
            - /etc/peerq/cluster.pem
            - tls://$(POD_IP):7400  # with IPv6, tls://[$(POD_IP)]:7400
            - tls://service.default.svc.cluster.local:7400
          livenessProbe:
            exec: {command: [curl, -f, "http://127.0.0.1:8080/healthz"]}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [curl, -f, "http://127.0.0.1:8080/readyz"]}
            periodSeconds: 2
          resources:
            requests: {ephemeral-storage: 10Gi}  # the program's max_disk_bytes is 8 GiB
          volumeMounts:
            - {name: data, mountPath: /var/lib/service}
            - {name: keys, mountPath: /etc/peerq, readOnly: true}
      volumes:
        # Set no sizeLimit, and no limit on ephemeral-storage. All replicas would reach it together, and the
        # kubelet would evict their pods and delete the data.
        - {name: data, emptyDir: {}}
        - name: keys
          secret: {secretName: peerq, defaultMode: 0400}
