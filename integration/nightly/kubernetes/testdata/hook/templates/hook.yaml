{{- define "hook" }}
metadata:
  name: hook
  annotations: {helm.sh/hook: "pre-install,pre-upgrade", helm.sh/hook-weight: "{{ . }}"}
{{- end }}
apiVersion: v1
kind: ServiceAccount
{{- template "hook" 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{- template "hook" 1 }}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get, create, patch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{- template "hook" 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: hook}
subjects: [{kind: ServiceAccount, name: hook, namespace: "{{ .Release.Namespace }}"}]
---
apiVersion: batch/v1
kind: Job
{{- template "hook" 3 }}
spec:
  backoffLimit: 0
  template:
    spec:
      serviceAccountName: hook
      restartPolicy: Never
      volumes: [{name: tools, hostPath: {path: "{{ .Values.tools }}"}}]
      containers:
        - name: generate
          image: busybox:libc
          imagePullPolicy: IfNotPresent
          volumeMounts: [{name: tools, mountPath: /tools, readOnly: true}]
          command:
            - sh
            - -c
            - >-
              echo '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "gen"}, "stringData": {"value": "revision-{{ .Release.Revision }}"} }' |
              /tools/kubectl apply --server-side --validate=false -f -
