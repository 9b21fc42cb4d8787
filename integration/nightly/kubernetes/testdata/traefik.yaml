apiVersion: v1
kind: ServiceAccount
metadata: {name: edge, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: edge}
rules:
- {apiGroups: [""], resources: [services, secrets, nodes, namespaces, configmaps], verbs: [get, list, watch]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
- {apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [get, list, watch]}
- {apiGroups: [networking.k8s.io], resources: [ingresses/status], verbs: [update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: edge}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edge}
subjects: [{kind: ServiceAccount, name: edge, namespace: kube-system}]
---
apiVersion: v1
kind: Service
metadata: {name: edge, namespace: kube-system}
spec:
  type: LoadBalancer
  selector: {app: edge}
  ports: [{name: http, port: 80, targetPort: 8000}, {name: https, port: 443, targetPort: 8443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: edge, namespace: kube-system}
spec:
  selector: {matchLabels: {app: edge}}
  template:
    metadata: {labels: {app: edge}}
    spec:
      serviceAccountName: edge
      terminationGracePeriodSeconds: 1
      containers:
      - name: traefik
        image: nginx:1 # for its dynamic loader
        command:
        - /opt/traefik
        - --global.checknewversion=false
        - --entrypoints.http.address=:8000
        - --entrypoints.https.address=:8443
        - --entrypoints.https.http.tls=true
        - --providers.kubernetesingress.ingressendpoint.publishedservice=kube-system/edge
        volumeMounts: [{name: program, mountPath: /opt/traefik, readOnly: true}]
      volumes: [{name: program, hostPath: {path: PROGRAM, type: File}}]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  annotations: {ingressclass.kubernetes.io/is-default-class: "true"}
spec: {controller: traefik.io/ingress-controller}
