- name: configmap-modes
  objects:
  - &configmap {is: configmap/trees, data: {a: ash, b: birch}}
  - {is: pod/app, sh: files /v /w, volumes: {v: {configMap: {name: trees}}, w: {configMap: {name: trees, defaultMode: 0o500}}}}

- name: configmap-items
  objects:
  - *configmap
  - is: pod/app
    sh: files /v
    volumes:
      v: {configMap: {name: trees, items: [{key: a, path: deep/er/one}, {key: a, path: two, mode: 0o400}]}}

- name: configmap-non-root
  objects:
  - *configmap
  - is: pod/app
    sh: files /v /w
    pod: {securityContext: {runAsUser: 1200}}
    volumes:
      v: {configMap: {name: trees}}
      w: {configMap: {name: trees, items: [{key: b, path: deep/one}]}}

- name: configmap-mounted-twice
  objects:
  - *configmap
  - {is: pod/app, sh: files /v /w, volumes: {v: {configMap: {name: trees}}, w: {configMap: {name: trees}}}}

- name: configmap-updated
  objects:
  - *configmap
  - {is: pod/app, sh: exec follow /v/a, volumes: {v: {configMap: {name: trees}}}}
  steps: &updated |
    await pod/app status.phase=Running
    await-log app ash
    kubectl patch configmap/trees -p {"data":{"a":"aspen"}}
    await-log app aspen
    logs app
    show pod/app @containers.restartCount

- name: configmap-optional
  objects:
  - *configmap
  - {is: configmap/old, data: {a: oak}}
  - is: pod/app
    sh: exec follow /v/a /v/c /old/a /new/a
    volumes:
      v: {configMap: {name: trees, optional: true}}
      old: {configMap: {name: old, optional: true}}
      new: {configMap: {name: new, optional: true}}
  steps: &optional-configmap |
    await-log app 'ash - oak -'
    kubectl patch configmap/trees -p {"data":{"a":null,"c":"cedar"}}
    kubectl delete configmap/old
    kubectl create configmap new --from-literal=a=nut
    await-log app '- cedar - nut'
    await-log app 'ash - oak -'

- name: secret-modes
  objects:
  - &secret {is: secret/trees, stringData: {a: alder, b: beech}}
  - {is: pod/app, sh: files /v /w, volumes: {v: {secret: {secretName: trees}}, w: {secret: {secretName: trees, defaultMode: 0o500}}}}

- name: secret-items
  objects:
  - *secret
  - is: pod/app
    sh: files /v
    volumes:
      v: {secret: {secretName: trees, items: [{key: a, path: deep/er/one}, {key: a, path: two, mode: 0o400}]}}

- name: secret-fs-group
  objects:
  - *secret
  - is: pod/app
    sh: files /v
    pod: {securityContext: {runAsUser: 1200, fsGroup: 1300}}
    volumes:
      v: {secret: {secretName: trees, defaultMode: 0o440}}

- name: secret-mounted-twice
  objects:
  - *secret
  - {is: pod/app, sh: files /v /w, volumes: {v: {secret: {secretName: trees}}, w: {secret: {secretName: trees}}}}

- name: secret-optional
  objects:
  - *secret
  - {is: secret/old, stringData: {a: oak}}
  - is: pod/app
    sh: exec follow /v/a /v/c /old/a /new/a
    volumes:
      v: {secret: {secretName: trees, optional: true}}
      old: {secret: {secretName: old, optional: true}}
      new: {secret: {secretName: new, optional: true}}
  steps: &optional-secret |
    await-log app 'alder - oak -'
    kubectl patch secret/trees -p {"data":{"a":null},"stringData":{"c":"cedar"}}
    kubectl delete secret/old
    kubectl create secret generic new --from-literal=a=nut
    await-log app '- cedar - nut'
    await-log app 'alder - oak -'

- name: projected-configmap-modes
  objects:
  - *configmap
  - is: pod/app
    sh: files /v /w
    volumes:
      v: {projected: {sources: [{configMap: {name: trees}}]}}
      w: {projected: {sources: [{configMap: {name: trees}}], defaultMode: 0o500}}

- name: projected-configmap-items
  objects:
  - *configmap
  - is: pod/app
    sh: files /v
    volumes:
      v: {projected: {sources: [{configMap: {name: trees, items: [{key: a, path: deep/er/one}, {key: a, path: two, mode: 0o400}]}}]}}

- name: projected-configmap-non-root
  objects:
  - *configmap
  - is: pod/app
    sh: files /v /w
    pod: {securityContext: {runAsUser: 1200}}
    volumes:
      v: {projected: {sources: [{configMap: {name: trees}}]}}
      w: {projected: {sources: [{configMap: {name: trees, items: [{key: b, path: deep/one}]}}]}}

- name: projected-configmap-mounted-twice
  objects:
  - *configmap
  - is: pod/app
    sh: files /v /w
    volumes:
      v: {projected: {sources: [{configMap: {name: trees}}]}}
      w: {projected: {sources: [{configMap: {name: trees}}]}}

- name: projected-configmap-updated
  objects:
  - *configmap
  - {is: pod/app, sh: exec follow /v/a, volumes: {v: {projected: {sources: [{configMap: {name: trees}}]}}}}
  steps: *updated

- name: projected-configmap-optional
  objects:
  - *configmap
  - {is: configmap/old, data: {a: oak}}
  - is: pod/app
    sh: exec follow /v/a /v/c /old/a /new/a
    volumes:
      v: {projected: {sources: [{configMap: {name: trees, optional: true}}]}}
      old: {projected: {sources: [{configMap: {name: old, optional: true}}]}}
      new: {projected: {sources: [{configMap: {name: new, optional: true}}]}}
  steps: *optional-configmap

- name: projected-secret-modes
  objects:
  - *secret
  - is: pod/app
    sh: files /v /w
    volumes:
      v: {projected: {sources: [{secret: {name: trees}}]}}
      w: {projected: {sources: [{secret: {name: trees}}], defaultMode: 0o500}}

- name: projected-secret-items
  objects:
  - *secret
  - is: pod/app
    sh: files /v
    volumes:
      v: {projected: {sources: [{secret: {name: trees, items: [{key: a, path: deep/er/one}, {key: a, path: two, mode: 0o400}]}}]}}

- name: projected-secret-fs-group
  objects:
  - *secret
  - is: pod/app
    sh: files /v
    pod: {securityContext: {runAsUser: 1200, fsGroup: 1300}}
    volumes:
      v: {projected: {sources: [{secret: {name: trees}}], defaultMode: 0o440}}

- name: projected-secret-mounted-twice
  objects:
  - *secret
  - is: pod/app
    sh: files /v /w
    volumes:
      v: {projected: {sources: [{secret: {name: trees}}]}}
      w: {projected: {sources: [{secret: {name: trees}}]}}

- name: projected-secret-optional
  objects:
  - *secret
  - {is: secret/old, stringData: {a: oak}}
  - is: pod/app
    sh: exec follow /v/a /v/c /old/a /new/a
    volumes:
      v: {projected: {sources: [{secret: {name: trees, optional: true}}]}}
      old: {projected: {sources: [{secret: {name: old, optional: true}}]}}
      new: {projected: {sources: [{secret: {name: new, optional: true}}]}}
  steps: *optional-secret

- name: configmap-binary
  objects:
  - {is: configmap/mixed, data: {text: ash}, binaryData: {bytes: AP+ACg0=}}
  - {is: pod/app, sh: cat /v/text /v/bytes | xxd, volumes: {v: {configMap: {name: mixed}}}}

- name: secret-of-own-namespace
  objects:
  - *secret
  - {is: pod/app, sh: files /v, pod: {restartPolicy: Never}, volumes: {v: {secret: {secretName: trees}}}}
  steps: |
    kubectl create secret generic trees --namespace=default --from-literal=a=foreign
    create pod/app
    await pod/app status.phase=Succeeded
    logs app

# Each of these cases has a plain and a projected volume.
- name: downward-name
  objects:
  - is: pod/app
    sh: files /v /w
    volumes:
      v:
        downwardAPI:
          items: &name
          - {path: name, fieldRef: {fieldPath: metadata.name}}
      w: {projected: {sources: [{downwardAPI: {items: *name}}]}}

- name: downward-modes
  objects:
  - is: pod/app
    sh: files /v /w
    volumes:
      v:
        downwardAPI:
          defaultMode: 0o400
          items: &modes
          - {path: name, fieldRef: {fieldPath: metadata.name}}
          - {path: namespace, fieldRef: {fieldPath: metadata.namespace}, mode: 0o500}
      w: {projected: {defaultMode: 0o400, sources: [{downwardAPI: {items: *modes}}]}}

- name: downward-resources
  objects:
  - is: pod/app
    sh: files /v /w
    main: {resources: {requests: {cpu: 30m, memory: 24Mi}, limits: {cpu: 1100m, memory: 96Mi}}}
    volumes:
      v:
        downwardAPI:
          items: &resources
          - {path: limits.cpu, resourceFieldRef: {containerName: main, resource: limits.cpu}}
          - {path: limits.memory, resourceFieldRef: {containerName: main, resource: limits.memory}}
          - {path: requests.cpu, resourceFieldRef: {containerName: main, resource: requests.cpu, divisor: 1m}}
          - {path: requests.memory, resourceFieldRef: {containerName: main, resource: requests.memory, divisor: 1Mi}}
      w: {projected: {sources: [{downwardAPI: {items: *resources}}]}}

- name: downward-limits-of-node
  objects:
  - is: pod/app
    sh: for d in /v /w; do echo $(cat $d/limits.cpu) $(($(cat $d/limits.memory) > 1000000000)); done
    volumes:
      v:
        downwardAPI:
          items: &limits
          - {path: limits.cpu, resourceFieldRef: {containerName: main, resource: limits.cpu}}
          - {path: limits.memory, resourceFieldRef: {containerName: main, resource: limits.memory}}
      w: {projected: {sources: [{downwardAPI: {items: *limits}}]}}

- name: downward-labels-updated
  objects:
  - is: pod/app
    sh: exec follow /v/labels /w/labels
    metadata: {labels: {a: ash}}
    volumes:
      v:
        downwardAPI:
          items: &labels
          - {path: labels, fieldRef: {fieldPath: metadata.labels}}
      w: {projected: {sources: [{downwardAPI: {items: *labels}}]}}
  steps: |
    await-log app 'a="ash" a="ash"'
    kubectl label pod/app b=birch
    await-log app 'a="ash" b="birch" a="ash" b="birch"'
    await-log app 'a="ash" a="ash"'

- name: downward-annotations-updated
  objects:
  - is: pod/app
    sh: exec follow /v/a /w/a
    metadata: {annotations: {a: ash}}
    volumes:
      v:
        downwardAPI:
          items: &annotation
          - {path: a, fieldRef: {fieldPath: "metadata.annotations['a']"}}
      w: {projected: {sources: [{downwardAPI: {items: *annotation}}]}}
  steps: |
    await-log app 'ash ash'
    kubectl annotate pod/app --overwrite a=aspen
    await-log app 'aspen aspen'
    await-log app 'ash ash'

- name: projected-all-sources
  objects:
  - *configmap
  - *secret
  - is: pod/app
    sh: files /v
    volumes:
      v: {projected: {sources: [{configMap: {name: trees}}, {secret: {name: trees, items: [{key: a, path: s}]}}, {downwardAPI: {items: *name}}]}}

- name: volumes-side-by-side
  objects:
  - *configmap
  - *secret
  - {is: pod/app, sh: files /v /w, volumes: {v: {configMap: {name: trees}}, w: {secret: {secretName: trees}}}}

- name: volumes-many
  objects:
  - *configmap
  - is: job/app
    sh: test $(ls /?/a | wc -l) = 12
    spec: {completions: 3, parallelism: 3}
    volumes: {a: &t {configMap: {name: trees}}, b: *t, c: *t, d: *t, e: *t, f: *t, g: *t, h: *t, i: *t, j: *t, k: *t, l: *t}
  steps: |
    await job/app @Complete.status=True
    show job/app status.succeeded status.failed

- name: emptydir-disk
  objects:
  - {is: pod/app, sh: stat -c '%a %u:%g' /v; ls -A /v, volumes: {v: {emptyDir: {}}}}

- name: emptydir-disk-files
  objects:
  - is: pod/app
    sh: &write for mode in 644 666 777; do f=/v/$(id -u)-$mode; echo echo ran >$f; chmod $mode $f; done; files /v; $f
    init: [{name: user, sh: *write, securityContext: {runAsUser: 1200}}]
    volumes:
      v: {emptyDir: {}}

- name: emptydir-memory
  objects:
  - {is: pod/app, sh: stat -c '%a %u:%g' /v; ls -A /v; stat -f -c %T /v, volumes: {v: {emptyDir: {medium: Memory}}}}

- name: emptydir-memory-files
  objects:
  - is: pod/app
    sh: *write
    init: [{name: user, sh: *write, securityContext: {runAsUser: 1200}}]
    volumes:
      v: {emptyDir: {medium: Memory}}

- name: emptydir-shared
  objects:
  - is: pod/app
    sh: gate /v/done; cat /v/file
    more: [{name: writer, sh: echo leaf >/v/file; touch /v/done}]
    volumes:
      v: {emptyDir: {}}

- name: subpath-configmap
  objects:
  - *configmap
  - is: pod/app
    sh: files /etc/tree
    main: {volumeMounts: [{name: v, mountPath: /etc/tree, subPath: a}]}
    volumes:
      v: {configMap: {name: trees}}

- name: subpath-over-file
  objects:
  - *configmap
  - is: pod/app
    sh: files /usr/bin/hooks
    main: {volumeMounts: [{name: v, mountPath: /usr/bin/hooks, subPath: a}]}
    volumes:
      v: {configMap: {name: trees}}

- name: subpath-secret
  objects:
  - *secret
  - is: pod/app
    sh: files /etc/tree
    main: {volumeMounts: [{name: v, mountPath: /etc/tree, subPath: a}]}
    volumes:
      v: {secret: {secretName: trees}}

- name: subpath-downward
  objects:
  - is: pod/app
    sh: files /etc/tree
    main: {volumeMounts: [{name: v, mountPath: /etc/tree, subPath: name}]}
    volumes:
      v: {downwardAPI: {items: *name}}

- name: subpath-projected
  objects:
  - *configmap
  - is: pod/app
    sh: files /etc/tree
    main: {volumeMounts: [{name: v, mountPath: /etc/tree, subPath: deep}]}
    volumes:
      v: {projected: {sources: [{configMap: {name: trees, items: [{key: a, path: deep/one}]}}]}}
