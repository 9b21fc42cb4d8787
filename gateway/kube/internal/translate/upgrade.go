package translate

import (
	"github.com/muster/muster/gateway/kube/internal/kinds"
)

// Outdated returns a refresh of each workload that was translated before the cluster had state format 4. Its service
// lacks a service account, which every later translation has. A refresh replaces no pod. The rules of [Due] apply.
func Outdated(s State) (writes []Write) {
	listed, outdated := make(map[string]bool), make(map[string]bool) // by namespace, and by service name
	for _, resource := range []string{kinds.Jobs, kinds.CronJobs, kinds.Pods, kinds.StatefulSets, kinds.DaemonSets, kinds.Deployments} {
		for _, obj := range s.List(resource) {
			if namespace := obj.GetNamespace(); !listed[namespace] {
				listed[namespace] = true
				for _, svc := range s.Services(namespace) {
					outdated[svc.GetSpec().GetName()] = svc.GetSpec().GetTask().GetServiceAccount() == nil
				}
			}
			if w, _ := asWorkload(obj); outdated[w.service()] {
				writes = append(writes, Write{Object: obj, apply: refresh})
			}
		}
	}
	return writes
}
