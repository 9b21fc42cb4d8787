apiVersion: v1
kind: ServiceAccount
metadata: {name: prometheus}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: prometheus}
rules:
  - {apiGroups: [""], resources: [nodes/metrics, nodes/proxy], verbs: [get]}
  - {nonResourceURLs: [/metrics], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: prometheus}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prometheus}
subjects: [{kind: ServiceAccount, name: prometheus, namespace: default}]
---
apiVersion: v1
kind: Pod
metadata: {name: prometheus}
spec:
  nodeName: node2
  serviceAccountName: prometheus
  terminationGracePeriodSeconds: 0
  volumes: [{name: config, configMap: {name: prometheus}}]
  containers:
    - name: server
      image: prometheus:latest
      command: [prometheus, --config.file=/config/prometheus.yml, --storage.tsdb.path=/tmp/data]
      volumeMounts: [{name: config, mountPath: /config}]
---
apiVersion: v1
kind: Pod
metadata: {name: load}
spec:
  nodeName: node1
  terminationGracePeriodSeconds: 0
  containers:
    - name: busy
      image: busybox:latest
      command: [sh, -c, "while :; do :; done"]
      resources: {limits: {cpu: 50m}}
    - name: large
      image: busybox:latest
      command: [sh, -c, "dd if=/dev/zero of=/dev/shm/data bs=1M count=20; exec sleep 3600"]
