# The test writes the Endpoints of the Services "legacy" and "direct".
apiVersion: v1
kind: Service
metadata: {name: legacy}
spec:
  type: NodePort
  ports: [{port: 80, nodePort: 30211}]
---
apiVersion: v1
kind: Service
metadata: {name: direct}
spec: {clusterIP: None}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: legacy}
spec:
  rules:
    - http:
        paths:
          - {path: /legacy, pathType: Prefix, backend: {service: {name: legacy, port: {number: 80}}}}
---
apiVersion: v1
kind: Service
metadata: {name: exporter}
spec:
  type: NodePort
  selector: {app: exporter}
  ports:
    - {name: declared, port: 80, targetPort: 9100, nodePort: 30212}
    - {name: undeclared, port: 9101}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: exporter}
spec:
  selector: {matchLabels: {app: exporter}}
  template:
    metadata: {labels: {app: exporter}}
    spec:
      hostNetwork: true
      terminationGracePeriodSeconds: 0
      containers:
        - name: exporter
          image: busybox:latest
          command: [sh, -c, "echo $NODE >/index.html; httpd -p 9101 -h /; exec httpd -f -p 9100 -h /"]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          ports: [{containerPort: 9100}]
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: client, image: "busybox:latest", command: [sleep, "3600"]}]
