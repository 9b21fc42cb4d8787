apiVersion: v1
kind: Pod
metadata: {name: near, labels: {app: near}}
spec:
  nodeName: node2
  terminationGracePeriodSeconds: 0
  containers: [{name: a, image: "busybox:latest", command: [sh, -c, "hostname >/index.html; exec httpd -f -p 8080 -h /"]}]
---
apiVersion: v1
kind: Pod
metadata: {name: far, labels: {app: far}}
spec:
  nodeName: node1
  terminationGracePeriodSeconds: 0
  containers: [{name: a, image: "busybox:latest", command: [sh, -c, "hostname >/index.html; exec httpd -f -p 8080 -h /"]}]
---
apiVersion: v1
kind: Service
metadata: {name: near}
spec: {selector: {app: near}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: far}
spec: {selector: {app: far}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: headless}
spec: {clusterIP: None, selector: {app: far}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: node2
  hostNetwork: true
  dnsPolicy: ClusterFirstWithHostNet
  terminationGracePeriodSeconds: 0
  containers:
    - name: a
      image: busybox:latest
      command: [sh, -c, "nslookup kubernetes.default.svc.cluster.local; exec sleep 3600"]
