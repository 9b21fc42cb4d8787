- name: command-of-image
  objects: [{is: pod/app, main: {command: null}}]

- name: command-args-only
  objects: [{is: pod/app, main: {command: null, args: [one, two words]}}]

- name: command-only
  objects: [{is: pod/app, main: {command: [echo, mine]}}]

- name: command-and-args
  objects: [{is: pod/app, main: {command: [printf, '[%s]\n'], args: [one, two words]}}]

- name: env-configmap-key
  objects:
  - &config {is: configmap/paint, data: {P_COLOR: teal, P_FINISH: semi gloss}}
  - {is: pod/app, sh: echo $C, main: {env: [{name: C, valueFrom: {configMapKeyRef: {name: paint, key: P_COLOR}}}]}}

- name: env-whole-configmap
  objects: [*config, {is: pod/app, sh: env | grep ^P_ | sort, main: {envFrom: [{configMapRef: {name: paint}}]}}]

- name: env-secret-key
  objects:
  - &secret {is: secret/safe, stringData: {P_CODE: "4711", P_WORD: a=b c}}
  - {is: pod/app, sh: echo $C, main: {env: [{name: C, valueFrom: {secretKeyRef: {name: safe, key: P_WORD}}}]}}

- name: env-whole-secret
  objects: [*secret, {is: pod/app, sh: env | grep ^P_ | sort, main: {envFrom: [{secretRef: {name: safe}}]}}]

- name: env-prefixes
  objects:
  - *config
  - *secret
  - is: pod/app
    sh: tr '\0' '\n' </proc/1/environ | grep -E 'P_(COLOR|CODE)' | sort
    main:
      envFrom:
      - {prefix: x_, configMapRef: {name: paint}}
      - {prefix: 9-, configMapRef: {name: paint}}
      - {prefix: '@!', secretRef: {name: safe}}

- name: env-pod-identity
  objects:
  - is: pod/app
    sh: echo $A $B $C; exec idle
    main:
      env:
      - {name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: B, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
      - {name: C, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  steps: |
    await pod/app status.phase=Running status.podIP!=
    await-log app idle
    let IP pod/app status.podIP
    logs app

- name: env-pod-uid
  objects: [{is: pod/app, sh: echo $A; exec idle, main: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]}}]
  steps: |
    let UID pod/app metadata.uid
    await-log app idle
    logs app

- name: env-host-addresses
  objects:
  - is: pod/app
    sh: echo $A $B; exec idle
    main:
      env:
      - {name: A, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
      - {name: B, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}
  steps: |
    let IP nodes status.addresses.InternalIP.address
    await-log app idle
    logs app

- name: env-resources
  objects:
  - is: pod/app
    sh: echo $A $B $C $D
    main:
      resources: {requests: {cpu: 30m, memory: 24Mi}, limits: {cpu: 1100m, memory: 96Mi}}
      env:
      - &cpu {name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
      - &memory {name: B, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
      - {name: C, valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: 1m}}}
      - {name: D, valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: 1Mi}}}

# The two nodes reserve different amounts of memory.
- name: env-limits-of-node
  objects: [{is: pod/app, sh: 'echo $A $((B > 1000000000))', main: {env: [*cpu, *memory]}}]

- name: env-services
  objects:
  - {is: service/till-api, spec: {selector: {app: till}, ports: [{name: web, port: 81, targetPort: 8080}]}}
  - {is: pod/app, sh: env | grep ^TILL | sort, pod: {restartPolicy: Never}}
  steps: |
    let IP service/till-api spec.clusterIP
    hold 3s services count=1
    create pod/app
    await pod/app status.phase=Succeeded
    logs app

- name: expand-env
  objects:
  - is: pod/app
    sh: echo "$B"
    main: {env: [{name: A, value: oak}, {name: B, value: $(A)+$$(A)+$(C)}, {name: C, value: late}]}

- name: expand-command
  objects: [{is: pod/app, main: {command: [echo, $(A), $(NONE)], env: [{name: A, value: oak}]}}]

- name: expand-args
  objects: [{is: pod/app, main: {command: [echo], args: [x$(A)x, $$(A)], env: [{name: A, value: oak}]}}]

- name: expand-subpath
  objects:
  - is: pod/app
    sh: echo leaf >/part/file; files /all
    volumes: {v: {emptyDir: {}}}
    main:
      env: [{name: A, value: oak}, {name: B, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
      volumeMounts: [{name: v, mountPath: /all}, {name: v, mountPath: /part, subPathExpr: $(A)/$(B)}]

- name: expand-subpath-invalid
  objects:
  - is: pod/absolute
    volumes: {v: {emptyDir: {}}}
    main: {env: [{name: A, value: /tmp}], volumeMounts: &part [{name: v, mountPath: /part, subPathExpr: $(A)}]}
  - {is: pod/parent, volumes: {v: {emptyDir: {}}}, main: {env: [{name: A, value: ..}], volumeMounts: *part}}
  steps: |
    await pods @containers.state.waiting.reason=CreateContainerConfigError,CreateContainerConfigError
    show pods status.phase

- name: expand-subpath-corrected
  objects:
  - is: pod/app
    metadata: {annotations: {dir: /tmp}}
    volumes: {v: {emptyDir: {}}}
    main: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['dir']"}}}], volumeMounts: *part}
  steps: |
    hold 5s pod/app status.phase=Pending
    kubectl annotate pod/app --overwrite dir=oak
    await pod/app status.phase=Running

- name: hosts-aliases
  objects:
  - is: pod/app
    sh: for name in ash elm; do grep -w $name /etc/hosts | awk '{print $1}'; done
    pod: {hostAliases: [{ip: 192.0.2.7, hostnames: [ash, elm]}]}

- name: hosts-managed-unless-mounted
  objects:
  - {is: configmap/hosts, data: {hosts: "192.0.2.8 mine\n"}}
  - is: pod/app
    sh: hostname -i; grep -c '^127.0.0.1.*localhost' /etc/hosts; exec idle
    volumes: {v: {configMap: {name: hosts}}}
    more: [{name: own, sh: cat /etc/hosts; exec idle, volumeMounts: [{name: v, mountPath: /etc/hosts, subPath: hosts}]}]
  - {is: pod/outer, sh: grep -cw outer /etc/hosts; exec idle, pod: {hostNetwork: true}}
  steps: |
    await pods status.phase=Running,Running
    let IP pod/app status.podIP
    await-log app idle
    await-log app/own idle
    await-log outer idle
    logs app
    logs app/own
    logs outer

- name: security-user
  objects: [{is: pod/app, sh: id; echo $HOME, main: {securityContext: {runAsUser: 65534}}}]

- name: security-pod-user-and-group
  objects: [{is: pod/app, sh: id, pod: {securityContext: {runAsUser: 1200, runAsGroup: 1300}}}]

- name: security-container-user-and-group
  objects:
  - is: pod/app
    sh: id
    pod: {securityContext: {runAsUser: 1200, runAsGroup: 1300}}
    main: {securityContext: {runAsUser: 1400, runAsGroup: 1500}}

- name: security-unprivileged
  objects: [{is: pod/app, sh: "ip link set lo mtu 1400 2>&1; echo $?", main: {securityContext: {privileged: false}}}]

- name: security-no-escalation
  objects:
  - {is: pod/app, sh: grep -E 'NoNewPrivs|CapEff' /proc/self/status, main: {securityContext: {runAsUser: 1200, allowPrivilegeEscalation: false}}}

- name: security-root-filesystem
  objects:
  - is: pod/app
    sh: cat /v/init; touch /file /tmp/file 2>&1; echo $?
    volumes: {v: {emptyDir: {}}}
    init: [{name: writable, sh: 'touch /file; echo $? >/v/init', securityContext: {readOnlyRootFilesystem: false}}]
    main: {securityContext: {readOnlyRootFilesystem: true}}

- name: security-sysctl
  objects:
  - {is: pod/app, sh: sysctl kernel.shm_rmid_forced, pod: {securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]}}}

- name: account-token-mounted
  objects:
  - is: pod/app
    sh: cd /var/run/secrets/kubernetes.io/serviceaccount; ls; cat namespace; echo; head -1 ca.crt; awk -F. '{print NF}' token; true

- name: account-token-opt-out
  objects:
  - {is: serviceaccount/quiet, automountServiceAccountToken: false}
  - {is: pod/by-pod, sh: &mounted test -s /var/run/secrets/kubernetes.io/serviceaccount/token, pod: {restartPolicy: Never, automountServiceAccountToken: false}}
  - {is: pod/by-account, sh: *mounted, pod: {restartPolicy: Never, serviceAccountName: quiet}}
  - {is: pod/overrides, sh: *mounted, pod: {restartPolicy: Never, serviceAccountName: quiet, automountServiceAccountToken: true}}
  steps: |
    await pod/by-pod status.phase=Failed
    await pod/by-account status.phase=Failed
    await pod/overrides status.phase=Succeeded

- name: account-token-projected
  objects:
  - is: pod/app
    sh: stat -L -c %a /v/pass; echo $(cut -d. -f2 /v/pass | tr _- /+)== | base64 -d 2>/dev/null | grep -o '"sub":"[^"]*"'; true
    volumes: {v: {projected: {sources: [{serviceAccountToken: {path: pass, expirationSeconds: 1800}}]}}}

- name: account-root-ca
  objects: [{is: pod/app, sh: head -1 /v/ca.crt, volumes: {v: {configMap: {name: kube-root-ca.crt}}}}]
