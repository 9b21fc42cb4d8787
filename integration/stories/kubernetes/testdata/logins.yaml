# The authentication server approves the requests with ann's password.
apiVersion: v1
kind: Pod
metadata: {name: login, namespace: sso, labels: {app: login}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: login
      image: busybox:latest
      command: [sh, -c, "echo ok >/index.html; echo /:ann:secret >/httpd.conf; exec httpd -f -p 4180 -h / -c /httpd.conf"]
---
apiVersion: v1
kind: Service
metadata: {name: login, namespace: sso}
spec: {selector: {app: login}, ports: [{port: 81, targetPort: 4180}]}
---
apiVersion: v1
kind: Pod
metadata: {name: wiki, namespace: wiki, labels: {app: wiki}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: wiki
      image: busybox:latest
      command: [sh, -c, "mkdir /www; for page in open basic sso; do echo $page >/www/$page; done; exec httpd -f -p 80 -h /www"]
---
apiVersion: v1
kind: Service
metadata: {name: wiki, namespace: wiki}
spec: {selector: {app: wiki}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: open, namespace: wiki}
spec:
  defaultBackend: {service: {name: wiki, port: {number: 80}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: basic
  namespace: wiki
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
spec:
  rules: [{http: {paths: [{path: /basic, pathType: Prefix, backend: {service: {name: wiki, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: sso
  namespace: wiki
  annotations:
    nginx.ingress.kubernetes.io/auth-url: http://login.sso.svc.cluster.local:81/
spec:
  rules: [{http: {paths: [{path: /sso, pathType: Prefix, backend: {service: {name: wiki, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: moved
  namespace: wiki
  annotations:
    nginx.ingress.kubernetes.io/permanent-redirect: /open
spec:
  rules: [{http: {paths: [{path: /old, pathType: Prefix, backend: {service: {name: none, port: {number: 80}}}}]}}]
