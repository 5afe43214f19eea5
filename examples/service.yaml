# Runs service.cpp in Kubernetes, as instances without lasting disks. Its image needs bash and curl.
#
#   peerq cluster credentials cluster.pem '*.service.default.svc'
#   kubectl create secret generic peerq --from-file=cluster.pem
#
# These pods only join. To form the cluster, run three more pods once, with the label `app: service`, the
# `subdomain` service, the same grace period, and each a `hostname` of its own. Give them the addresses
# tls://HOSTNAME.service.default.svc:7400 of all three as their peers. Delete them when the Deployment is ready.
apiVersion: v1
kind: Service
metadata: {name: service}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # a successor must find the last voter, which is already terminating
  selector: {app: service}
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
      containers:
        - name: service
          image: service
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          command:
            - bash
            - -c
            - >-
              exec example_service --leave 8080 /var/lib/service/data /etc/peerq/cluster.pem
              "tls://${POD_IP//./-}.service.default.svc:7400" tls://service.default.svc:7400
          readinessProbe:
            exec: {command: [curl, -f, "http://127.0.0.1:8080/readyz"]}
            periodSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /var/lib/service}
            - {name: keys, mountPath: /etc/peerq, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}}
        - name: keys
          secret: {secretName: peerq, defaultMode: 0400}
