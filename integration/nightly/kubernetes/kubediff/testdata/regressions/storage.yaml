# The reference has no provisioner, so these cases record only the claims that get a PersistentVolume.
- name: claim-before-its-volume
  objects:
  - is: pvc/data
  - {is: pv/claim-before, spec: {storageClassName: "", claimRef: {namespace: claim-before-its-volume, name: data}}}
  - {is: pod/app, sh: ls /data, pod: {restartPolicy: Never}, volumes: {data: {persistentVolumeClaim: {claimName: data}}}}
  steps: |
    touch old-data
    create pod/app
    await pod/app status.phase=Succeeded
    logs app
    show pvc/data status.phase spec.volumeName
    show pv/claim-before status.phase

- name: claim-and-pod-before-their-volume
  objects:
  - {is: pvc/data, spec: {storageClassName: diff-late}}
  - {is: pod/app, sh: ls /data, pod: {restartPolicy: Never}, volumes: {data: {persistentVolumeClaim: {claimName: data}}}}
  - {is: pv/claim-and-pod, spec: {storageClassName: diff-late}}
  steps: |
    touch old-data
    create pvc/data
    create pod/app
    create pv/claim-and-pod
    await pod/app status.phase=Succeeded
    logs app
    show pvc/data status.phase spec.volumeName

- name: claim-of-a-workload-without-pods
  objects:
  - is: pvc/data
  - {is: deployment/app, sh: ls /data; exec idle, spec: {replicas: 0}, volumes: {data: {persistentVolumeClaim: {claimName: data}}}}
  - {is: pv/claim-without-pods, spec: {claimRef: {namespace: claim-of-a-workload-without-pods, name: data}}}
  steps: |
    touch old-data
    hold 6s pods count=0
    create pv/claim-without-pods
    kubectl scale deployment app --replicas=1
    await pods @Ready.status=True
    kubectl exec deployment/app -- ls /data

- name: claim-of-class-local-path
  objects:
  - {is: storageclass/local-path, provisioner: rancher.io/local-path, volumeBindingMode: WaitForFirstConsumer}
  - {is: pvc/larger, spec: {storageClassName: local-path, resources: {requests: {storage: 2Gi}}}}
  - {is: pvc/data, spec: {storageClassName: local-path}}
  - {is: pv/claim-local-path, spec: {storageClassName: local-path}}
  - {is: pod/app, sh: ls /data, pod: {restartPolicy: Never}, volumes: {data: {persistentVolumeClaim: {claimName: data}}}}
  steps: |
    touch old-data
    await pv/claim-local-path status.phase~Available|Bound
    create pod/app
    await pod/app status.phase=Succeeded
    logs app
    show pvcs metadata.name spec.volumeName
    kubectl patch storageclass local-path -p {"metadata":{"annotations":{"storageclass.kubernetes.io/is-default-class":"false"}}}
    kubectl delete storageclass local-path

- name: claim-ignores-a-volume-without-a-class
  objects:
  - {is: pv/claim-unrelated, spec: {accessModes: [ReadWriteOncePod]}}
  - {is: pvc/data, spec: {accessModes: [ReadWriteOncePod]}}
  - {is: deployment/app, spec: {replicas: 0}, volumes: {data: {persistentVolumeClaim: {claimName: data}}}}
  steps: |
    kubectl --warnings-as-errors patch pvc data -p {"metadata":{"labels":{"a":"b"}}}
    kubectl --warnings-as-errors scale deployment app --replicas=1

- name: claim-gets-the-default-class
  last: true
  objects:
  - is: storageclass/diff-default
    metadata: {annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
    provisioner: rancher.io/local-path
    reclaimPolicy: Retain
  - is: pvc/data
  steps: |
    hold 2s storageclass/diff-default reclaimPolicy=Retain
    create pvc/data
    show pvc/data spec.storageClassName
    kubectl get storageclass -o 'jsonpath={.items[?(@.metadata.annotations.storageclass\.kubernetes\.io/is-default-class=="true")].metadata.name}'
    kubectl delete storageclass diff-default
