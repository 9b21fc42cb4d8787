- name: deployment-lifecycle
  objects: [{is: deployment/app, spec: {replicas: 2}}]
  steps: |
    await deployment/app status.availableReplicas=2 @Progressing.reason=NewReplicaSetAvailable
    show deployment/app status.replicas status.readyReplicas status.updatedReplicas @Available.reason
    show pods metadata.ownerReferences.kind
    kubectl delete deployment/app
    await pods count=0
    await replicasets count=0

- name: deployment-scale
  objects: [{is: deployment/app}]
  steps: |
    await deployment/app status.readyReplicas=1
    kubectl scale deployment/app --replicas=2
    await deployment/app status.readyReplicas=2
    show deployment/app/scale spec.replicas status.replicas status.selector

# A pod of these workloads is ready while the host directory has a file that is named after its version, $V.
- name: deployment-rolling
  objects:
  - is: deployment/app
    <<: &versioned
      host: true
      sh: ln -s /host/$V /tmp/ok; note start $V; httpd -p 8080 -h /tmp; exec idle 'sleep 1; note stop $V'
      main:
        env: [{name: V, value: one}]
        readinessProbe: {httpGet: {port: 8080, path: /ok}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1}
  steps: |
    touch one
    await deployment/app status.readyReplicas=1
    kubectl set env deployment/app V=two
    await-note 'start two'
    await deployment/app status.replicas=2 status.updatedReplicas=1 status.readyReplicas=1
    touch two
    await pods spec.containers.env.V.value=two @Ready.status=True
    show replicasets spec.replicas metadata.annotations.deployment.kubernetes.io/revision
    notes

- name: deployment-recreate
  objects: [{is: deployment/app, <<: *versioned, spec: {replicas: 2, strategy: {type: Recreate}}}]
  steps: |
    touch one
    touch two
    await deployment/app status.readyReplicas=2
    kubectl set env deployment/app V=two
    await pods spec.containers.env.V.value=two,two @Ready.status=True,True
    notes

- name: deployment-history-limit
  objects: [{is: deployment/app, spec: {revisionHistoryLimit: 0}}]
  steps: |
    await deployment/app status.readyReplicas=1
    kubectl set env deployment/app V=two
    await replicasets count=1 spec.template.spec.containers.env.V.value=two status.readyReplicas=1

- name: deployment-rollover
  objects: [{is: deployment/app, <<: *versioned}]
  steps: |
    touch one
    touch three
    await deployment/app status.readyReplicas=1
    kubectl set env deployment/app V=stuck
    await-note 'start stuck'
    kubectl set env deployment/app V=three
    await pods spec.containers.env.V.value=three @Ready.status=True
    show replicasets spec.replicas

- name: deployment-proportional-scaling
  objects: [{is: deployment/app, <<: *versioned, spec: {replicas: 2, strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}}]
  steps: |
    touch one
    await deployment/app status.readyReplicas=2
    kubectl set env deployment/app V=stuck
    await-note 'start stuck'
    kubectl scale deployment/app --replicas=5
    await pods spec.containers.env.V.value=one,one,one,one,stuck,stuck

- name: stateful-scale
  objects: [{is: statefulset/app}]
  steps: |
    await statefulset/app status.readyReplicas=1
    kubectl scale statefulset/app --replicas=2
    await statefulset/app status.readyReplicas=2
    show statefulset/app/scale spec.replicas status.replicas status.selector
    show pods metadata.name spec.hostname

- name: stateful-ordered
  objects:
  - is: statefulset/app
    <<: &named
      <<: *versioned
      sh: ln -s /host/$V /tmp/ok; note start $HOSTNAME $V; httpd -p 8080 -h /tmp; exec idle 'sleep 1; note stop $HOSTNAME'
    spec: {replicas: 3}
  steps: |
    await-note 'start app-0 one'
    hold 5s pods metadata.name=app-0
    touch one
    await statefulset/app status.readyReplicas=3
    rm one
    await pods @Ready.status=False,False,False
    kubectl scale statefulset/app --replicas=0
    hold 5s pods count=3 metadata.deletionTimestamp=
    touch one
    await pods count=0
    notes

- name: stateful-parallel
  objects: [{is: statefulset/app, <<: *named, spec: {replicas: 3, podManagementPolicy: Parallel}}]
  steps: |
    await pods status.phase=Running,Running,Running @Ready.status=False,False,False
    kubectl scale statefulset/app --replicas=0
    await pods count=0

- name: stateful-update-and-undo
  objects: [{is: statefulset/app, <<: *named, spec: {replicas: 2}}]
  steps: |
    touch one
    touch two
    await statefulset/app status.readyReplicas=2
    let FIRST statefulset/app status.currentRevision
    kubectl set env statefulset/app V=two
    await pods spec.containers.env.V.value=two,two @Ready.status=True,True
    await statefulset/app status.currentRevision!=$FIRST
    kubectl rollout undo statefulset/app
    await pods spec.containers.env.V.value=one,one @Ready.status=True,True
    await statefulset/app status.currentRevision=$FIRST status.updateRevision=$FIRST
    notes

- name: stateful-partition
  objects: [{is: statefulset/app, <<: *named, spec: {replicas: 2, updateStrategy: {rollingUpdate: {partition: 1}}}}]
  steps: |
    touch one
    touch two
    await statefulset/app status.readyReplicas=2
    kubectl set env statefulset/app V=two
    await pod/app-1 spec.containers.env.V.value=two @Ready.status=True
    let OLD pod/app-0 metadata.uid
    kubectl delete pod/app-0 --wait=false
    await pod/app-0 metadata.uid!=$OLD @Ready.status=True
    kubectl patch statefulset/app -p {"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}
    await pods spec.containers.env.V.value=two,two @Ready.status=True,True
    notes

- name: stateful-evicted
  objects: [{is: statefulset/app}]
  steps: |
    await pod/app-0 @Ready.status=True
    let OLD pod/app-0 metadata.uid
    evict app-0
    await pod/app-0 metadata.uid!=$OLD @Ready.status=True
    show pod/app-0 @containers.restartCount

- name: daemon-pod-replaced
  objects: [{is: daemonset/app}]
  steps: |
    await daemonset/app status.numberAvailable=1
    show daemonset/app status.desiredNumberScheduled status.currentNumberScheduled status.numberReady status.numberMisscheduled
    let POD pods metadata.name
    let OLD pods metadata.uid
    kubectl delete pod/$POD --wait=false
    await pods count=1 metadata.uid!=$OLD @Ready.status=True
    kubectl delete daemonset/app
    await pods count=0

- name: daemon-follows-node-label
  objects: [{is: daemonset/app, pod: {nodeSelector: {soil: clay}}}]
  steps: |
    let NODE nodes metadata.name
    hold 3s pods count=0
    kubectl label node/$NODE soil=clay
    await daemonset/app status.numberReady=1
    kubectl label node/$NODE --overwrite soil=sand
    await pods count=0
    await daemonset/app status.desiredNumberScheduled=0

- name: daemon-rolling
  objects: [{is: daemonset/app, <<: *versioned}]
  steps: |
    touch one
    touch two
    await daemonset/app status.numberReady=1
    kubectl set env daemonset/app V=two
    await pods spec.containers.env.V.value=two @Ready.status=True
    await daemonset/app status.updatedNumberScheduled=1 status.observedGeneration=2
    notes
