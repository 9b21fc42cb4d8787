- name: trusted-binding-reaches-privileged-pod
  objects:
  - is: serviceaccount/hook
  - {is: pod/hook, pod: {serviceAccountName: hook}}
  - {is: secret/gen, stringData: {value: a}}
  - {is: pod/app, host: true, volumes: {gen: {secret: {secretName: gen}}}}
  steps: |
    kubectl annotate namespace trusted-binding-reaches-privileged-pod muster.kubernetes.io/trust-bindings=true
    kubectl create role hook --verb=get,create,patch --resource=secrets,pods/exec
    kubectl create rolebinding hook --role=hook --serviceaccount=trusted-binding-reaches-privileged-pod:hook
    await pod/app @Ready.status=True
    kubectl auth can-i patch secret/gen --as system:serviceaccount:trusted-binding-reaches-privileged-pod:hook
    kubectl auth can-i create pod/app --subresource=exec --as system:serviceaccount:trusted-binding-reaches-privileged-pod:hook
    await pod/hook @Ready.status=True
    token TOKEN hook
    kubectl --token $TOKEN patch secret gen -p '{"stringData":{"value":"b"}}'
    show secret/gen data.value
    !kubectl auth can-i delete secret/gen --as system:serviceaccount:trusted-binding-reaches-privileged-pod:hook

- name: account-restarts-privileged-pods
  objects:
  - is: serviceaccount/nightly
  - {is: pod/nightly, pod: {serviceAccountName: nightly}}
  - {is: deployment/app, host: true}
  steps: |
    kubectl create role nightly --verb=get,patch --resource=deployments
    kubectl create rolebinding nightly --role=nightly --serviceaccount=account-restarts-privileged-pods:nightly
    await pods?app=app @Ready.status=True
    let OLD pods?app=app metadata.uid
    kubectl auth can-i patch deployment/app --as system:serviceaccount:account-restarts-privileged-pods:nightly
    await pod/nightly @Ready.status=True
    token TOKEN nightly
    kubectl --token $TOKEN rollout restart deployment/app
    await pods?app=app count=1 metadata.uid!=$OLD @Ready.status=True

- name: group-binding-keeps-other-rights
  objects:
  - is: serviceaccount/op
  - {is: pod/op, pod: {serviceAccountName: op}}
  - {is: secret/gen, stringData: {value: a}}
  - {is: pod/app, host: true, volumes: {gen: {secret: {secretName: gen}}}}
  steps: |
    kubectl annotate namespace group-binding-keeps-other-rights muster.kubernetes.io/trust-bindings=true
    kubectl create role op --verb=get,patch --resource=secrets
    kubectl create rolebinding op --role=op --serviceaccount=group-binding-keeps-other-rights:op
    kubectl create role leases --verb=get,create,update --resource=leases
    kubectl create rolebinding leases --role=leases --group=system:serviceaccounts:group-binding-keeps-other-rights
    await pod/op @Ready.status=True
    token TOKEN op
    kubectl --token $TOKEN patch secret gen -p '{"stringData":{"value":"b"}}'
    kubectl auth can-i create leases --as system:serviceaccount:group-binding-keeps-other-rights:op

# The reference does not enforce policies, so the case shows only that one manifest serves both sides.
- name: policy-denies-both-directions
  objects:
  - is: networkpolicy/deny
    metadata: {annotations: {muster.kubernetes.io/ignore: spec.egress}}
    spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
  steps: |
    show networkpolicy/deny spec.policyTypes
