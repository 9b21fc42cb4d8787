- name: pod-created-and-deleted
  objects: [{is: pod/app, metadata: {labels: {tree: oak}}, host: true, sh: exec idle 'gate /host/go', pod: {terminationGracePeriodSeconds: 200}}]
  steps: |
    await pods?tree=oak @Ready.status=True
    await-log app idle
    kubectl delete pod/app --wait=false --grace-period=150
    await pod/app metadata.deletionTimestamp!=
    show pod/app metadata.deletionGracePeriodSeconds status.phase
    touch go
    await pods count=0

- name: pod-relabeled
  objects: [{is: pod/app, metadata: {labels: {tree: oak}}}]
  steps: |
    await pod/app status.phase=Running
    let ID pod/app @containers.containerID
    kubectl label pod/app --overwrite tree=elm
    hold 4s pods?tree=elm status.phase=Running @containers.containerID=$ID
    show pods?tree=oak count

- name: pod-host-address
  objects: [{is: pod/app}]
  steps: |
    let IP nodes status.addresses.InternalIP.address
    await pod/app status.phase=Running
    show pod/app status.hostIP status.hostIPs.ip

- name: pod-qos-class
  objects:
  - {is: pod/equal, main: {resources: {requests: {cpu: 200m, memory: 64Mi}, limits: {cpu: 200m, memory: 64Mi}}}}
  - {is: pod/less, main: {resources: {requests: {memory: 16Mi}}}}
  - {is: pod/none}
  steps: |
    show pod/equal status.qosClass
    show pod/less status.qosClass
    show pod/none status.qosClass

- name: pod-deadline-added
  objects: [{is: pod/app}]
  steps: |
    await pod/app status.phase=Running
    kubectl patch pod/app -p {"spec":{"activeDeadlineSeconds":3}}
    await pod/app status.phase=Failed status.reason=DeadlineExceeded

- name: pod-exec
  objects: [{is: pod/app, main: {env: [{name: A, value: oak}], workingDir: /tmp}}]
  steps: |
    await pod/app status.phase=Running
    !kubectl exec app -- sh -c 'echo $A $PWD; hostname; exit 7'

- name: pod-logs
  objects: [{is: pod/app, host: true, sh: echo out; gate /host/go; echo err >&2, pod: {restartPolicy: Never}}]
  steps: |
    await-log app out
    touch go
    await pod/app status.phase=Succeeded
    kubectl logs app
    kubectl logs app --tail=1

- name: pod-ephemeral-container
  objects: [{is: pod/app}]
  steps: |
    await pod/app status.phase=Running
    kubectl debug app --profile=baseline --image=127.0.0.1:1/box:1 -c guest -- idle
    await-log app/guest idle

- name: exit-reason
  objects: [{is: pod/app, sh: exit 9, pod: {restartPolicy: Never}}]
  steps: |
    await pod/app status.phase=Failed
    show pod/app @containers.state.terminated.reason @containers.state.terminated.exitCode @containers.restartCount @Ready.status

- name: exit-crashing-pod-deleted
  objects: [{is: pod/app, sh: exit 9}]
  steps: |
    await pod/app @containers.restartCount~[1-9]
    kubectl delete pod/app
    show pods count

- name: exit-restart-policies
  objects:
  - is: pod/always
    sh: &thrice echo >>/v/runs; case $(wc -l </v/runs) in 1) exit 4;; 2) exit 0;; esac; exec idle
    volumes: &scratch {v: {emptyDir: {}}}
  - {is: pod/on-failure, sh: *thrice, volumes: *scratch, pod: {restartPolicy: OnFailure}}
  - {is: pod/never, sh: *thrice, volumes: *scratch, pod: {restartPolicy: Never}}
  steps: |
    await-log always idle
    await pod/always status.phase=Running @Ready.status=True @containers.restartCount=2
    await pod/on-failure status.phase=Succeeded @Ready.status=False @containers.restartCount=1
    await pod/never status.phase=Failed @Ready.status=False @containers.restartCount=0

- name: message-at-own-path
  objects:
  - is: pod/app
    sh: printf farewell >/dev/last-words
    pod: {restartPolicy: Never, securityContext: {runAsUser: 1200}}
    main: {terminationMessagePath: /dev/last-words}
  steps: &message |
    await pod/app status.phase~Succeeded|Failed
    show pod/app status.phase @containers.state.terminated.message

- name: message-from-log
  objects: [{is: pod/app, sh: echo broken; exit 1, pod: {restartPolicy: Never}, main: &fallback {terminationMessagePolicy: FallbackToLogsOnError}}]
  steps: *message

- name: message-empty-on-success
  objects: [{is: pod/app, sh: echo fine, pod: {restartPolicy: Never}, main: *fallback}]
  steps: *message

- name: message-from-file
  objects: [{is: pod/app, sh: echo log; printf file >/dev/termination-log, pod: {restartPolicy: Never}, main: *fallback}]
  steps: *message

- name: init-then-finish
  objects:
  - {is: pod/app, host: true, sh: note main, pod: {restartPolicy: Never}, init: &two [{name: z, sh: sleep 1; note z}, {name: a, sh: note a}]}
  steps: |
    await pod/app status.phase=Succeeded
    show pod/app @Initialized.status @init.name @init.state.terminated.reason @init.ready
    notes

- name: init-then-run
  objects: [{is: pod/app, host: true, sh: note main; exec idle, init: *two}]
  steps: |
    await pod/app @Ready.status=True
    show pod/app @Initialized.status @init.state.terminated.exitCode @init.ready @init.restartCount
    await-note main
    notes

- name: init-fails-pod
  objects:
  - is: pod/app
    host: true
    sh: note main
    pod: {restartPolicy: Never}
    init: &failing [{name: good, sh: note good}, {name: bad, sh: exit 3}, {name: late, sh: note late}]
  steps: |
    await pod/app status.phase=Failed
    show pod/app @Initialized.status @Initialized.reason @init.state.terminated.exitCode @containers.state.waiting.reason
    notes

- name: init-is-retried
  objects: [{is: pod/app, host: true, sh: note main, init: *failing}]
  steps: |
    await pod/app @init.bad.restartCount~[2-9] @init.bad.lastState.terminated.exitCode=3
    show pod/app status.phase @Initialized.status @init.good.restartCount @containers.state.waiting.reason
    notes

- name: hook-post-start-exec
  objects: [{is: pod/app, host: true, main: {lifecycle: {postStart: {exec: {command: [sh, -c, sleep 2; note hook]}}}}}]
  steps: |
    await pod/app @Ready.status=True
    notes

- name: hook-post-start-http
  objects:
  - &server {is: pod/server, host: true, sh: hooks; exec idle, main: {readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}}}
  - {is: pod/app, main: {lifecycle: {postStart: &call {httpGet: {host: $IP, port: 8080, path: "/cgi-bin/note?hook"}}}}}
  steps: |
    await pod/server @Ready.status=True
    let IP pod/server status.podIP
    create pod/app
    await pod/app @Ready.status=True
    notes

- name: hook-pre-stop-exec
  objects:
  - *server
  - is: pod/app
    host: true
    sh: exec idle 'note signal'
    main: {lifecycle: {preStop: {exec: {command: [wget, -qO-, "http://$IP:8080/cgi-bin/note?hook"]}}}}
  steps: &stop |
    await pod/server @Ready.status=True
    let IP pod/server status.podIP
    create pod/app
    await pod/app @Ready.status=True
    await-log app idle
    kubectl delete pod/app
    notes

- name: hook-pre-stop-http
  objects: [*server, {is: pod/app, host: true, sh: exec idle 'note signal', main: {lifecycle: {preStop: *call}}}]
  steps: *stop

- name: live-exec-passes
  objects:
  - is: pod/app
    host: true
    sh: &serve touch /host/ok; httpd -p 8080 -h /host; exec idle
    main: &exec {livenessProbe: {<<: &often {periodSeconds: 2, timeoutSeconds: 20, initialDelaySeconds: 2}, exec: {command: [test, -e, /host/ok]}}}
  steps: &survives |
    await pod/app @Ready.status=True
    hold 20s pod/app status.phase=Running @containers.restartCount=0

- name: live-exec-fails
  objects: [{is: pod/app, host: true, sh: *serve, main: *exec}]
  steps: &restarts |
    await-log app idle
    rm ok
    await pod/app @containers.restartCount=1 @Ready.status=True

- name: live-http-passes
  objects: [{is: pod/app, host: true, sh: *serve, main: &http {livenessProbe: {<<: *often, httpGet: {port: 8080, path: /ok}}}}]
  steps: *survives

- name: live-http-fails
  objects: [{is: pod/app, host: true, sh: *serve, main: *http}]
  steps: *restarts

- name: live-tcp-passes
  objects: [{is: pod/app, host: true, sh: *serve, main: {livenessProbe: {<<: *often, tcpSocket: {port: 8080}}}}]
  steps: *survives

- name: live-grpc-passes
  objects:
  - is: pod/app
    main:
      <<: &etcd
        image: 127.0.0.1:1/etcd:1
        command: [etcd, --data-dir=/tmp/data, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://127.0.0.1:2379"]
        startupProbe: {<<: *often, tcpSocket: {port: 2379}, failureThreshold: 60}
      livenessProbe: {<<: *often, grpc: {port: 2379}}
  steps: *survives

- name: live-grpc-fails
  objects: [{is: pod/app, main: {<<: *etcd, livenessProbe: {<<: *often, grpc: {port: 2379, service: unknown}}}}]
  steps: await pod/app @containers.restartCount~[1-9]

- name: live-count-grows
  objects: [{is: pod/app, host: true, sh: *serve, main: *http}]
  steps: |
    await-log app idle
    rm ok
    await pod/app @containers.restartCount=1 @Ready.status=True
    await-log app idle
    rm ok
    await pod/app @containers.restartCount=2 @Ready.status=True
    hold 5s pod/app @containers.restartCount=2

- name: ready-after-delay
  objects: [{is: pod/app, host: true, sh: *serve, main: {readinessProbe: {<<: *often, tcpSocket: {port: 8080}, initialDelaySeconds: 25}}}]
  steps: |
    hold 18s pod/app @Ready.status!=True
    await pod/app @Ready.status=True @containers.restartCount=0

- name: ready-never
  objects: [{is: pod/app, main: {readinessProbe: {<<: *often, tcpSocket: {port: 8080}}}}]
  steps: |
    await pod/app status.phase=Running
    hold 15s pod/app @Ready.status=False @containers.restartCount=0
    show pod/app @Ready.reason @containers.ready @containers.started
