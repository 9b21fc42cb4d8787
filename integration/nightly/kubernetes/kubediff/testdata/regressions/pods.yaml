- name: crash-keeps-pod
  objects:
  - is: deployment/app
    <<: &crashing
      host: true
      volumes: {v: {emptyDir: {}}}
      sh: echo >>/v/runs; echo >>/runs; echo run $(wc -l </v/runs) rootfs $(wc -l </runs); idle & gate /host/crash; rm /host/crash; exit 5
  steps: |
    await pods @Ready.status=True
    let POD pods metadata.name
    let UID pods metadata.uid
    let IP pods status.podIP
    await-log $POD idle
    touch crash
    await pods @containers.restartCount=1 @Ready.status=True
    show pods metadata.name metadata.uid status.podIP @containers.lastState.terminated.exitCode
    await-log $POD idle
    logs $POD
    kubectl logs $POD --previous

- name: crash-spares-other-containers
  objects: [{is: statefulset/app, <<: *crashing, init: [{name: init, sh: note init}], more: [{name: other, sh: note other; exec idle}]}]
  steps: |
    await-log app-0/other idle
    touch crash
    await pod/app-0 @containers.main.restartCount=1 @Ready.status=True
    show pod/app-0 @containers.other.restartCount @init.restartCount
    notes

- name: crash-during-stuck-rollout
  objects: [{is: deployment/app, <<: *crashing}]
  steps: |
    await deployment/app status.readyReplicas=1
    let POD pods metadata.name
    kubectl set image deployment/app main=127.0.0.1:1/absent:1
    await pods count=2
    touch crash
    await pod/$POD @containers.restartCount=1 @Ready.status=True

- name: crash-on-cordoned-node
  last: true
  objects: [{is: daemonset/app, <<: *crashing}]
  steps: |
    await pods @Ready.status=True
    let NODE nodes metadata.name
    kubectl cordon $NODE
    touch crash
    await pods @containers.restartCount=1 @Ready.status=True
    kubectl uncordon $NODE

- name: edited-secret-keeps-pod
  objects:
  - {is: secret/trees, stringData: {a: ash}}
  - is: deployment/app
    sh: exec follow /v/a /fixed
    volumes: {v: {secret: {secretName: trees}}}
    main: {volumeMounts: [{name: v, mountPath: /v}, {name: v, mountPath: /fixed, subPath: a}]}
  steps: |
    await pods @Ready.status=True
    let POD pods metadata.name
    await-log $POD 'ash ash'
    kubectl rollout pause deployment/app
    kubectl patch secret/trees -p {"stringData":{"a":"aspen"}}
    await-log $POD 'aspen ash'
    show pods metadata.name @containers.restartCount

- name: shared-ipc
  objects:
  - is: pod/app
    sh: gate /v/done; ls /dev/shm; for ns in ipc pid; do readlink /proc/self/ns/$ns | cmp -s - /v/$ns; echo $ns $?; done; touch /v/seen
    volumes: {v: {emptyDir: {}}}
    more: [{name: other, sh: for ns in ipc pid; do readlink /proc/self/ns/$ns >/v/$ns; done; touch /dev/shm/leaf /v/done; gate /v/seen}]

- name: shared-processes
  objects:
  - {is: pod/app, sh: until killall -q idle; do sleep 1; done; echo found, more: [{name: other, sh: idle; true}], pod: {shareProcessNamespace: true}}

- name: update-on-delete
  objects: [{is: statefulset/app, sh: echo version $V; exec idle, spec: {updateStrategy: {type: OnDelete}}}]
  steps: |
    await pod/app-0 @Ready.status=True
    let OLD pod/app-0 metadata.uid
    kubectl set env statefulset/app V=two
    hold 8s pod/app-0 metadata.uid=$OLD metadata.deletionTimestamp= spec.containers.env=
    kubectl delete pod/app-0 --wait=false
    await-log app-0 'version two'

- name: orphans-adopted
  objects: [{is: statefulset/app}]
  steps: |
    create statefulset/app
    await pod/app-0 @Ready.status=True
    let ID pod/app-0 @containers.containerID
    kubectl delete statefulset/app --cascade=orphan
    hold 5s pod/app-0 status.phase=Running metadata.ownerReferences=
    create statefulset/app
    await statefulset/app status.readyReplicas=1
    hold 5s pod/app-0 @containers.containerID=$ID metadata.ownerReferences.name=app

- name: endpoints-by-hand
  objects:
  - {is: service/db, spec: {ports: [{port: 5432}]}}
  - {is: endpoint/db, subsets: [{addresses: [{ip: 192.0.2.9}], ports: [{port: 6432}]}]}
  steps: hold 3s endpoint/db subsets.addresses.ip=192.0.2.9 subsets.ports.port=6432

- name: label-moves-service
  objects: [{is: statefulset/app, spec: {replicas: 2}}, {is: service/db, spec: {selector: {role: primary}, ports: [{port: 5432}]}}]
  steps: |
    await statefulset/app status.readyReplicas=2
    kubectl label pod/app-0 role=primary
    await endpoint/db subsets.addresses.targetRef.name=app-0
    kubectl label pod/app-0 role-
    kubectl label pod/app-1 role=primary
    await endpoint/db subsets.addresses.targetRef.name=app-1

- name: optional-env-keeps-default
  objects:
  - is: pod/app
    sh: echo is $A
    main: {env: [{name: A, value: oak}, {name: A, valueFrom: {secretKeyRef: {name: absent, key: a, optional: true}}}]}

- name: failed-pull-stays-visible
  objects: [{is: pod/app, main: {image: "127.0.0.1:1/absent:1"}}]
  steps: |
    await pod/app @containers.state.waiting.reason~ImagePull
    hold 30s pod/app status.phase=Pending @containers.state.waiting.reason~ImagePull

- name: failed-job-stops
  objects: [{is: job/app, host: true, sh: note run; exit 1, spec: {completions: 4, backoffLimit: 0}}]
  steps: |
    await job/app @Failed.reason=BackoffLimitExceeded
    hold 5s pods count=1
    notes

- name: last-termination-message
  objects: [{is: deployment/app, sh: printf farewell >/dev/termination-log; exit 1}]
  steps: await pods @containers.lastState.terminated.message=farewell

- name: grace-period-shortened
  objects:
  - {is: pod/first, <<: &stubborn {sh: exec idle 'sleep 1d', pod: {terminationGracePeriodSeconds: 3600}}}
  - {is: pod/later, <<: *stubborn}
  - {is: statefulset/app, <<: *stubborn}
  steps: |
    await pods @Ready.status=True,True,True
    let OLD pod/app-0 metadata.uid
    kubectl delete pod/first --grace-period=1 --wait=false
    kubectl delete pod/later pod/app-0 --wait=false
    kubectl delete pod/later pod/app-0 --force --wait=false
    await pods count=1 metadata.name=app-0 metadata.uid!=$OLD

- name: containers-start-in-order
  objects:
  - is: pod/app
    host: true
    main: {lifecycle: {postStart: {exec: {command: [sh, -c, sleep 3; note hook]}}}}
    more: [{name: second, sh: note second; exec idle}]
  steps: |
    await-note hook
    await-note second
    notes

# httpd redirects /dir to /dir/, which needs an index.html.
- name: probe-follows-redirect
  objects:
  - is: pod/app
    host: true
    sh: mkdir /host/dir; httpd -p 8080 -h /host; exec idle
    main: {readinessProbe: {httpGet: {port: 8080, path: /dir}, periodSeconds: 2, timeoutSeconds: 20}}
  steps: |
    await-log app idle
    hold 8s pod/app @Ready.status!=True
    touch dir/index.html
    await pod/app @Ready.status=True

- name: host-network-reaches-pod
  objects:
  - {is: pod/server, sh: echo served >/tmp/index.html; httpd -p 8080 -h /tmp; exec idle}
  - is: pod/app
    sh: until wget -qO- $ADDRESS:8080 2>/dev/null; do sleep 1; done; exec idle
    pod: {hostNetwork: true, dnsPolicy: ClusterFirstWithHostNet}
  steps: |
    await pod/server status.phase=Running
    let ADDRESS pod/server status.podIP
    create pod/app
    await-log app served

- name: dns-none-lists-servers
  objects:
  - is: pod/app
    sh: grep nameserver /etc/resolv.conf; grep search /etc/resolv.conf
    pod: {dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.53, 192.0.2.54], searches: [example.org]}}

- name: metrics-are-served
  objects: [{is: pod/app}]
  steps: |
    await pod/app status.phase=Running
    let NODE pod/app spec.nodeName
    await-metric /metrics kubernetes_build_info
    await-metric /api/v1/nodes/$NODE/proxy/metrics kubelet_running_pods
    await-metric /api/v1/nodes/$NODE/proxy/metrics/cadvisor machine_cpu_cores
