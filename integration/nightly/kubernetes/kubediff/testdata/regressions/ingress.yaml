- name: ingress-of-another-controller
  objects: [{is: ingressclass/diff-edge, spec: {controller: example.com/edge}}]
  steps: |
    kubectl create ingress app --class=diff-edge --rule=app.test/*=app:80 --annotation=konghq.com/plugins=key-auth
    kubectl get ingress app -o jsonpath={.status}
    kubectl patch ingress app --subresource=status --type=merge -p {"spec":{"rules":null},"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.1"}]}}}
    kubectl label ingress app a=b
    kubectl get ingress app -o jsonpath={.metadata.generation}{.spec.rules[0].host}{.status}
    !kubectl patch ingressclass diff-edge --type=merge -p {"spec":{"controller":"example.com/other"}}
    kubectl delete ingressclass diff-edge
    kubectl get ingress app -o jsonpath={.status}

- name: ingress-default-class
  last: true
  objects: [{is: ingressclass/diff-default, spec: {controller: example.com/edge}}]
  steps: |
    kubectl create ingress early --rule=early.test/*=app:80
    kubectl annotate ingressclass diff-default ingressclass.kubernetes.io/is-default-class=true
    hold 2s ingressclass/diff-default spec.controller=example.com/edge
    kubectl create ingress late --rule=late.test/*=app:80
    kubectl get ingress -o jsonpath={.items[*].spec.ingressClassName}
    kubectl delete ingressclass diff-default

- name: delete-missing-objects
  steps: |
    kubectl delete ingressclass,replicaset,controllerrevision,node,storageclass,priorityclass missing --ignore-not-found
