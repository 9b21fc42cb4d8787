apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {level: one, old: x}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reloader}
spec:
  selector: {matchLabels: {app: reloader}}
  template:
    metadata: {labels: {app: reloader}}
    spec:
      nodeName: node3
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 0
      securityContext: {runAsUser: 1000}
      containers:
      - name: app
        image: busybox:latest
        command: [sh, -c, 'echo $$$$ > /dev/shm/pid; echo "had $LEVEL" > /dev/termination-log; exec sleep 1000']
        readinessProbe: {exec: {command: [test, -s, /dev/termination-log]}, periodSeconds: 1, timeoutSeconds: 30}
        env:
        - {name: LEVEL, valueFrom: {configMapKeyRef: {name: settings, key: level}}}
        - {name: CPUS, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
        volumeMounts:
        - {name: settings, mountPath: /settings}
        - {name: settings, mountPath: /settings/fixed, subPath: level}
        - {name: extra, mountPath: /extra}
      - name: helper
        image: busybox:latest
        command: [sleep, "1000"]
      volumes:
      - {name: settings, configMap: {name: settings}}
      - name: extra
        projected:
          sources:
          - secret: {name: late, optional: true}
          - downwardAPI: {items: [{path: role, fieldRef: {fieldPath: "metadata.labels['role']"}}]}
