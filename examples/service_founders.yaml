# Forms the cluster that the pods of service.yaml join. Apply it once, after that file, and then delete it:
#
#   kubectl apply -f service_founders.yaml
#   kubectl rollout status deployment service && kubectl delete -f service_founders.yaml
#
# Keep it out of your regular deploys, because founders that no member reaches form a second cluster.
# The Service and the disruption budget of service.yaml cover these pods too.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: founder}
spec:
  serviceName: service
  replicas: 3
  podManagementPolicy: Parallel  # no pod is ready without the others
  selector:
    matchLabels: {app: service, role: founder}
  template:
    metadata:
      labels: {app: service, role: founder}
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
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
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
            - tls://$(POD).service.default.svc.cluster.local:7400
            - tls://founder-0.service.default.svc.cluster.local:7400
            - tls://founder-1.service.default.svc.cluster.local:7400
            - tls://founder-2.service.default.svc.cluster.local:7400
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
