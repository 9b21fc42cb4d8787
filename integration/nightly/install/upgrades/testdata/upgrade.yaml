# One workload of each kind. Each start of a container appends a line to /data/starts.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {color: red}}
- apiVersion: v1
  kind: Pod
  metadata: {name: bare}
  spec: &pod
    terminationGracePeriodSeconds: 1
    volumes: [{name: data, emptyDir: {}}, {name: settings, configMap: {name: settings}}]
    containers:
    - name: app
      image: busybox:latest
      command: [sh, -c, "echo start >>/data/starts; trap 'exit 1' USR1; sleep 3600 & wait"]
      envFrom: [{configMapRef: {name: settings}}]
      volumeMounts: [{name: data, mountPath: /data}, {name: settings, mountPath: /settings}]
    - {name: helper, image: "busybox:latest", command: [sleep, "3600"]}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: *pod}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec: {selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: *pod}}
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: agent}
  spec: {selector: {matchLabels: {app: agent}}, template: {metadata: {labels: {app: agent}}, spec: *pod}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: migration}
  spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: app, image: "busybox:latest", command: ["true"]}]}}}
