apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: app}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: default, namespace: "{{ .Release.Namespace }}"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes:
        - {name: gen, secret: {secretName: gen}}
        - {name: tools, hostPath: {path: "{{ .Values.tools }}"}}
        - {name: pod, downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}
      containers:
        - name: app
          image: busybox:libc
          imagePullPolicy: IfNotPresent
          command: [sleep, "3600"]
          env: # a restart changes the hash in the pod's name
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          volumeMounts: [{name: gen, mountPath: /gen}, {name: pod, mountPath: /pod}, {name: tools, mountPath: /tools, readOnly: true}]
