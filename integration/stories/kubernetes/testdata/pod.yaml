# The Service precedes the Pod that it selects, and refers to its port by name.
apiVersion: v1
kind: Service
metadata:
  name: front
spec:
  selector: {app: single}
  ports:
    - {port: 8080, targetPort: http-web}
---
apiVersion: v1
kind: Pod
metadata:
  name: single
  labels: {app: single}
spec:
  containers:
    - name: nginx
      image: nginx:1
      ports:
        - {name: http-web, containerPort: 80}
