apiVersion: v1
kind: ServiceAccount
metadata: {name: controller}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: controller}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: controller}
subjects: [{kind: ServiceAccount, name: controller, namespace: default}]
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Pod
metadata: {name: shell}
spec:
  nodeName: node4
  terminationGracePeriodSeconds: 0
  securityContext: {runAsUser: 1000}
  containers:
    - name: shell
      image: busybox:latest
      imagePullPolicy: IfNotPresent
      command: [sleep, "3600"]
      env: [{name: DB, value: "db:$(DB_SERVICE_PORT)"}]
      volumeMounts: [{name: vault, mountPath: /vault}, {name: run, mountPath: /var/run}]
  volumes:
    - {name: run, emptyDir: {}}
    - name: vault
      projected:
        sources:
          - serviceAccountToken: {path: token, audience: vault}
          - configMap: {name: kube-root-ca.crt}
