# Common mistakes. Every object is rejected.
---
{apiVersion: v1, kind: Namespace, metadata: {name: a.b}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: Upper_Case, labels: {a: "no spaces"}}, data: {"a/b": x}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: number}, data: {port: 80}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: misspelled}, date: {a: b}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {labels: {name: missing}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: not-base64}, data: {a: "plain text"}}
---
{apiVersion: v1, kind: Secret, metadata: {name: tls}, type: kubernetes.io/tls, stringData: {tls.crt: x}}
---
{apiVersion: v1, kind: Secret, metadata: {name: pull}, type: kubernetes.io/dockerconfigjson, stringData: {.dockerconfigjson: x}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: empty}, spec: {}}
---
{apiVersion: v1, kind: Pod, metadata: {name: empty}, spec: {}}
---
{apiVersion: v1, kind: Pod, metadata: {name: quantity}, spec: {containers: [{name: a, image: a, resources: {limits: {memory: 1GB}}}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: containers}
spec:
  restartPolicy: Sometimes
  initContainers: [{name: a, image: a, readinessProbe: {exec: {command: [a]}}}]
  containers:
  - name: a
    imagePullPolicy: always
    ports: [{name: much-too-long-a-name, containerPort: 70000, protocol: tcp}]
    env: [{name: A, value: a, valueFrom: {secretKeyRef: {name: a, key: a}}}, {name: B, valueFrom: {fieldRef: {fieldPath: status.phase}}}]
    resources: {requests: {cpu: 2}, limits: {cpu: 1}}
    livenessProbe: {successThreshold: 2}
    readinessProbe: {exec: {command: [a]}, tcpSocket: {port: 80}}
---
apiVersion: v1
kind: Pod
metadata: {name: volumes}
spec:
  containers: [{name: a, image: a, volumeMounts: [{name: none, mountPath: /a}, {name: a, mountPath: /a, subPath: ../b}]}]
  volumes:
  - {name: a, emptyDir: {}}
  - {name: a, emptyDir: {}}
  - {name: b, configMap: {name: a, defaultMode: 644, items: [{key: a, path: /a}]}}
  - {name: c, secret: {}}
---
apiVersion: v1
kind: Pod
metadata: {name: placement}
spec:
  containers: [{name: a, image: a, securityContext: {runAsUser: -1}}]
  dnsPolicy: None
  hostname: a.b
  tolerations: [{value: a}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In}]}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: selector}
spec:
  replicas: -1
  selector: {matchLabels: {app: a}}
  template: {metadata: {labels: {app: b}}, spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 0%}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: no-selector}, spec: {template: {metadata: {labels: {app: a}}, spec: {containers: [{name: a, image: a}]}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: string}, spec: {replicas: "3"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: selector}
spec: {selector: {matchLabels: {app: a}}, template: {metadata: {labels: {app: b}}, spec: {containers: [{name: a, image: a}]}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: surge}
spec:
  selector: {matchLabels: {app: a}}
  template: {metadata: {labels: {app: a}}, spec: {containers: [{name: a, image: a}]}}
  updateStrategy: {rollingUpdate: {maxSurge: 1}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: restarts}, spec: {backoffLimit: -1, template: {spec: {containers: [{name: a, image: a}]}}}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: schedule}
spec:
  schedule: "* * * *"
  timeZone: Mars/Olympus
  concurrencyPolicy: Never
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: 1st}, spec: {selector: {app: a}}}
---
{apiVersion: v1, kind: Service, metadata: {name: ports}, spec: {ports: [{port: 80, nodePort: 30001}, {port: 81, targetPort: "81"}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: range}, spec: {type: NodePort, selector: {app: a}, ports: [{port: 80, nodePort: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: taken}, spec: {type: NodePort, selector: {app: a}, ports: [{port: 80, nodePort: 30080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: external}, spec: {type: ExternalName}}
---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: bounds}, spec: {minReplicas: 3, maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment}}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: both}, spec: {minAvailable: 1, maxUnavailable: 200%}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: peers}
spec: {ingress: [{from: [{}, {ipBlock: {cidr: 10.0.0.0/8, except: [192.168.0.0/16]}}], ports: [{port: http, endPort: 90}]}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: paths}
spec: {rules: [{host: 10.0.0.1, http: {paths: [{path: /}, {path: a, pathType: Prefix, backend: {service: {name: a}}}]}}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: verbs}, rules: [{resources: [pods]}]}
---
{apiVersion: v1, kind: Pod, metadata: {name: hook}, spec: {containers: [{name: a, image: a, lifecycle: {preStop: {sleep: {seconds: 60}}}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: names}, spec: {containers: [{name: My_App, image: a, resources: {limits: {gpu: 1}}}, {name: b, image: a}, {name: b, image: a}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: env}, spec: {containers: [{name: a, image: a, env: [{name: PORT, value: 80}]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: type}, spec: {type: Nodeport, ports: [{port: 80, protocol: HTTP}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: headless}, spec: {type: NodePort, clusterIP: None, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: mode}, spec: {accessModes: [RWO], resources: {requests: {storage: 0}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: recreate}
spec:
  selector: {matchLabels: {app: a}}
  template: {metadata: {labels: {app: a}}, spec: {containers: [{name: a, image: a}]}}
  strategy: {type: Recreate, rollingUpdate: {maxSurge: 1}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: empty}, spec: {}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: local}, spec: {accessModes: [RWO], capacity: {storage: 0}, local: {path: /a/../b}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: nfs}, spec: {accessModes: [ReadWriteMany], capacity: {storage: 1}, nfs: {path: a}, nodeAffinity: {}}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: empty}, volumeBindingMode: Later}
