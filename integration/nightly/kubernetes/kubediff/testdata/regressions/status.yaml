- name: restart-changes-id-and-ready-time
  objects: [{is: pod/app, host: true, sh: idle & gate /host/crash; rm /host/crash; exit 5, main: {readinessProbe: {exec: {command: ['true']}, initialDelaySeconds: 3, periodSeconds: 2, timeoutSeconds: 20}}}]
  steps: |
    await pod/app @Ready.status=True
    let ID pod/app @containers.containerID
    let SINCE pod/app @Ready.lastTransitionTime
    touch crash
    await pod/app @containers.restartCount=1 @Ready.status=True @Ready.lastTransitionTime!=$SINCE
    await pod/app @containers.containerID!=$ID @containers.lastState.terminated.containerID=$ID

- name: liveness-events-remain
  objects:
  - is: pod/app
    host: true
    sh: rm -f /host/stuck; exec idle
    main: {livenessProbe: {exec: {command: [test, '!', -e, /host/stuck]}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 2}}
  steps: |
    await-log app idle
    touch stuck
    await pod/app @containers.restartCount=1 @Ready.status=True
    await events 'message~Container main failed liveness probe, will be restarted'
    hold 5s events 'message~Liveness probe failed' reason~Killing.*Unhealthy

- name: cron-keeps-failed-job
  objects:
  - is: cronjob/app
    host: true
    sh: test -e /host/works
    spec: {successfulJobsHistoryLimit: 1, failedJobsHistoryLimit: 1}
    job: {backoffLimit: 0}
  steps: |
    await jobs @Failed.status=True
    touch works
    await jobs @Complete.status=True
    let FIRST cronjob/app status.lastSuccessfulTime
    await cronjob/app status.lastSuccessfulTime!=$FIRST
    await jobs count=2 @Failed.status=True @Complete.status=True
    await pods status.phase=Failed,Succeeded

- name: missing-image-spares-other-container
  objects: [{is: pod/app, more: [{name: other, sh: exec idle, image: '127.0.0.1:1/absent:1'}]}]
  steps: |
    await pod/app @containers.main.ready=true @containers.other.state.waiting.reason=ImagePullBackOff
    show pod/app status.phase @Ready.status

- name: workload-events
  objects: [{is: deployment/app}, {is: job/once, sh: exit 1, spec: {backoffLimit: 0}}]
  steps: await events reason~BackoffLimitExceeded reason~ScalingReplicaSet reason~SuccessfulCreate

- name: default-account-is-selectable
  objects: [{is: pod/app}]
  steps: kubectl get pods --field-selector spec.serviceAccountName=default -o name

- name: cron-limits-manual-jobs
  objects:
  - is: cronjob/app
    host: true
    sh: test -e /host/works
    spec: {suspend: true, successfulJobsHistoryLimit: 1, failedJobsHistoryLimit: 1}
    job: {backoffLimit: 0}
  steps: |
    kubectl create job bad1 --from=cronjob/app
    await job/bad1 @Failed.status=True
    kubectl create job bad2 --from=cronjob/app
    await job/bad2 @Failed.status=True
    touch works
    kubectl create job good1 --from=cronjob/app
    await job/good1 @Complete.status=True
    kubectl create job good2 --from=cronjob/app
    await job/good2 @Complete.status=True
    await jobs count=2
    show jobs metadata.name
