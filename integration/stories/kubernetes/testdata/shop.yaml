# Three tiers: nginx proxies to an API, whose sidecar reads from Postgres.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Secret
metadata: {name: db, namespace: shop}
stringData: {PGUSER: postgres, token: s3cret}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec:
  clusterIP: None
  selector: {tier: db}
  ports: [{name: sql, port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  selector:
    matchLabels: {tier: db}
  template:
    metadata:
      labels: {tier: db}
    spec:
      securityContext: {runAsUser: 900, runAsNonRoot: true, fsGroup: 900}
      containers:
        - name: postgres
          image: postgres:latest
          env: [{name: PGDATA, value: /data/pgdata}]
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe:
            tcpSocket: {port: 5432}
            periodSeconds: 1
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector:
    matchLabels: {tier: db}
  ingress:
    - from: [{podSelector: {matchLabels: {tier: api}}}]
      ports: [{port: 5432}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate, namespace: shop}
spec:
  template:
    metadata:
      labels: {tier: api, role: migration}
    spec:
      restartPolicy: Never
      containers:
        - name: psql
          image: postgres:latest
          envFrom: [{secretRef: {name: db}}]
          command: [sh, -c]
          args:
            - until /usr/lib/postgresql/*/bin/psql -h db-0.db -c "create table items as select 'teapot' as name"; do sleep 1; done
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api, namespace: shop}
spec:
  selector:
    matchLabels: {tier: api, role: server}
  template:
    metadata:
      labels: {tier: api, role: server}
    spec:
      terminationGracePeriodSeconds: 1
      volumes:
        - {name: www, emptyDir: {}}
        - {name: secret, secret: {secretName: db}}
      initContainers:
        - name: prepare
          image: busybox:latest
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: GREETING, valueFrom: {configMapKeyRef: {name: web, key: greeting}}}
          command: [sh, -c, "echo $(GREETING) $(POD) `cat /secret/token` >/www/about"]
          volumeMounts: [{name: www, mountPath: /www}, {name: secret, mountPath: /secret}]
      containers:
        - name: http
          image: busybox:latest
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
          volumeMounts: [{name: www, mountPath: /www}]
        - name: query
          image: postgres:latest
          env: [{name: PGUSER, valueFrom: {secretKeyRef: {name: db, key: PGUSER}}}]
          command: [sh, -c]
          args:
            - echo querying; while sleep 1; do /usr/lib/postgresql/*/bin/psql -h db -Atc "select name from items" >/www/new && mv /www/new /www/items; done
          volumeMounts: [{name: www, mountPath: /www}]
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: shop}
spec:
  selector: {tier: api, role: server}
  ports: [{port: 80, targetPort: http}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web, namespace: shop}
data:
  greeting: hello
  nginx.conf: |
    pid /run/nginx.pid;
    events {}
    http { server { listen 80; location / { proxy_pass http://api.shop.svc.cluster.local; } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  selector:
    matchLabels: {tier: web}
  template:
    metadata:
      labels: {tier: web}
    spec:
      volumes: [{name: config, configMap: {name: web}}]
      containers:
        - name: nginx
          image: nginx:1
          volumeMounts: [{name: config, mountPath: /etc/nginx/nginx.conf, subPath: nginx.conf}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  type: LoadBalancer
  selector: {tier: web}
  ports: [{port: 8200, targetPort: 80}]
