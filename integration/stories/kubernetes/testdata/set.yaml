# Each pod serves its name, its variable and its mounted file.
apiVersion: v1
kind: ConfigMap
metadata: {name: first}
data: {file: first}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: second}
data: {file: second}
---
apiVersion: v1
kind: Service
metadata: {name: primary}
spec:
  type: NodePort
  selector: {app: db, role: primary}
  ports: [{port: 80, nodePort: 30210}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: fenced}
spec:
  podSelector: {matchLabels: {fenced: "true"}}
  ingress: [{from: [{podSelector: {matchLabels: {role: primary}}}]}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  selector: {matchLabels: {app: db}}
  updateStrategy: {rollingUpdate: {partition: 1}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: db
          image: busybox:latest
          command: [sh, -c, "echo $HOSTNAME $file `cat /config/file` >/data/index.html; exec httpd -f -h /data"]
          envFrom: [{configMapRef: {name: first}}]
          readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /config}, {name: data, mountPath: /data}, {name: pod, mountPath: /pod}]
      volumes:
        - {name: config, configMap: {name: first}}
        - {name: pod, downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
