- name: cron-allow
  objects: [{is: cronjob/app, spec: {concurrencyPolicy: Allow}}]
  steps: |
    await pods status.phase~Running
    await pods status.phase~Running,Running
    await cronjob/app status.active.kind~Job,Job

- name: cron-forbid
  objects: [{is: cronjob/app, spec: {concurrencyPolicy: Forbid}}]
  steps: |
    await pods status.phase=Running
    let JOB jobs metadata.name
    hold 70s jobs metadata.name=$JOB
    show cronjob/app status.active.name

- name: cron-replace
  objects: [{is: cronjob/app, spec: {concurrencyPolicy: Replace}}]
  steps: |
    await pods status.phase=Running
    let JOB jobs metadata.name
    await jobs count=1 metadata.name!=$JOB
    await pods status.phase=Running metadata.ownerReferences.name!=$JOB

- name: cron-suspended
  objects: [{is: cronjob/app, spec: {suspend: true}}]
  steps: |
    hold 70s jobs count=0
    show cronjob/app spec.suspend status.active status.lastScheduleTime

- name: job-restarts-locally
  objects:
  - is: job/app
    sh: test -e /v/tried || { touch /v/tried; exit 1; }
    spec: {completions: 3, parallelism: 2}
    pod: {restartPolicy: OnFailure}
    volumes: {v: {emptyDir: {}}}
  steps: |
    await job/app status.conditions.type~Complete|Failed
    show job/app status.succeeded status.failed @Complete.status
    show pods status.phase @containers.restartCount

- name: job-indexed
  objects:
  - {is: job/app, host: true, sh: note $JOB_COMPLETION_INDEX $HOSTNAME, spec: {completionMode: Indexed, completions: 3}}
  steps: |
    await job/app @Complete.status=True
    show job/app status.succeeded status.completedIndexes
    show pods metadata.annotations.batch.kubernetes.io/job-completion-index
    notes

- name: job-deleted
  objects: [{is: job/app, spec: {completions: 4, parallelism: 2}}]
  steps: |
    await job/app status.active=2 status.ready=2
    kubectl delete job/app
    await pods count=0

- name: job-suspended
  objects: [{is: job/app, sh: "true", spec: {suspend: true}}]
  steps: |
    await job/app @Suspended.status=True
    hold 3s pods count=0
    kubectl patch job/app -p {"spec":{"suspend":false}}
    await job/app @Complete.status=True status.succeeded=1

- name: job-adopts-and-releases
  objects: [{is: job/app}]
  steps: |
    await pods status.phase=Running
    let POD pods metadata.name
    kubectl patch pod/$POD --type=merge -p {"metadata":{"ownerReferences":null}} -o name
    await pod/$POD metadata.ownerReferences.name=app
    kubectl patch pod/$POD --type=merge -p {"metadata":{"labels":null}} -o name
    await pod/$POD metadata.ownerReferences.name=

- name: job-failure-policy-exit-code
  objects:
  - {is: job/app, sh: exit 12, spec: {podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [12]}}]}}}
  steps: &failed |
    await job/app @Failed.status=True
    show job/app @Failed.reason status.failed status.succeeded status.failedIndexes status.completedIndexes

- name: job-failure-policy-eviction
  objects:
  - is: job/app
    host: true
    sh: test -e /host/go || exec idle 'exit 1'
    spec: {backoffLimit: 0, podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}}
  steps: |
    await pods status.phase=Running
    let POD pods metadata.name
    await-log $POD idle
    touch go
    evict $POD
    await job/app status.conditions.type~Complete|Failed
    show job/app @Complete.status status.succeeded status.failed

- name: job-failure-policy-index
  objects:
  - is: job/app
    sh: &second exit $((JOB_COMPLETION_INDEX == 1))
    spec:
      <<: &indexed {completionMode: Indexed, completions: 3}
      backoffLimitPerIndex: 2
      podFailurePolicy: {rules: [{action: FailIndex, onExitCodes: {operator: In, values: [1]}}]}
  steps: *failed

- name: job-backoff-per-index
  objects: [{is: job/app, sh: *second, spec: {<<: *indexed, parallelism: 2, backoffLimitPerIndex: 1}}]
  steps: *failed

- name: job-max-failed-indexes
  objects: [{is: job/app, sh: *second, spec: {<<: *indexed, backoffLimitPerIndex: 0, maxFailedIndexes: 0}}]
  steps: *failed

- name: job-success-policy
  objects:
  - {is: job/all, sh: "true", spec: {<<: &pair {completionMode: Indexed, completions: 2, parallelism: 2}, successPolicy: {rules: [{succeededCount: 2}]}}}
  - {is: job/count, sh: &first test $JOB_COMPLETION_INDEX = 0 || exec idle 'exit 1', spec: {<<: *pair, successPolicy: {rules: [{succeededCount: 1}]}}}
  - {is: job/index, sh: *first, spec: {<<: *pair, successPolicy: {rules: [{succeededIndexes: "0"}]}}}
  steps: |
    await jobs @Complete.status=True,True,True
    show jobs @SuccessCriteriaMet.reason status.completedIndexes status.active
