# The Kubernetes objects of the golden state directories.
apiVersion: v1
kind: Namespace
metadata: {name: team, labels: {tier: gold}}
---
apiVersion: v1
kind: Secret
metadata: {name: password, namespace: team}
stringData: {value: "secret,"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: team}
data: {value: "config,"}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: team}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app, namespace: team}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: built:1
          args: [/password/value, /settings/value, /data/file]
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: password, key: value}}}]
          volumeMounts: [{name: password, mountPath: /password}, {name: settings, mountPath: /settings}, {name: data, mountPath: /data}]
      volumes:
        - {name: password, secret: {secretName: password}}
        - {name: settings, configMap: {name: settings}}
        - {name: data, persistentVolumeClaim: {claimName: data}}
---
apiVersion: v1
kind: Service
metadata: {name: app, namespace: team}
spec: {selector: {app: app}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app
  namespace: team
  annotations:
    muster.ingress.kubernetes.io/tls: internal
spec:
  rules: [{host: ingress.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: app, namespace: team}
spec: {podSelector: {matchLabels: {app: app}}, ingress: [{ports: [{port: 80}]}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: team}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: db, image: "server:1", args: [/data/file], volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: team}
spec: {type: NodePort, selector: {app: db}, ports: [{port: 80, nodePort: 30080}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: yearly, namespace: team}
spec:
  schedule: "0 0 29 2 *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: job, image: "server:1"}]}}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader, namespace: team}
rules: [{apiGroups: [""], resources: [configmaps], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader, namespace: team}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
subjects: [{kind: ServiceAccount, name: default, namespace: team}]
