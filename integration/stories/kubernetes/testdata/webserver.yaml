apiVersion: apps/v1
kind: Deployment
metadata:
  name: webserver
spec:
  replicas: 3
  selector:
    matchLabels: {app: webserver}
  template:
    metadata:
      labels: {app: webserver}
    spec:
      containers:
        - name: nginx
          image: nginx:1
          ports:
            - containerPort: 80
          readinessProbe:
            httpGet: {path: /quiet, port: 80}
            periodSeconds: 1
            timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata:
  name: webserver
spec:
  type: NodePort
  selector: {app: webserver}
  ports:
    - {port: 8111, targetPort: 80, nodePort: 30080}
