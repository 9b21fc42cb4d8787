apiVersion: v1
kind: Pod
metadata: {name: pair}
spec:
  shareProcessNamespace: true
  volumes: [{name: data, emptyDir: {}}]
  containers:
    - name: main
      image: busybox:latest
      resources: {limits: {memory: 32Mi}}
      volumeMounts: [{name: data, mountPath: /data}]
      command:
        - sh
        - -ec
        - |
          if [ ! -e /data/file ]; then echo kept >/data/file; exec tail /dev/zero; fi
          cat /data/file /sys/fs/cgroup/memory.max
          until ps | grep -q 'sleep 300[0]'; do sleep 1; done
          echo shared
          ls /var/run/secrets/kubernetes.io/serviceaccount | grep token
          exec sleep 4000
    - name: other
      image: busybox:latest
      command: [sleep, "3000"]
