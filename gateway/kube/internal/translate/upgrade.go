package translate

import (
	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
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
				writes = append(writes, Write{Object: obj, apply: (*planner).refresh})
			}
		}
	}
	return writes
}

// OutdatedServices returns a write for each Service whose trafficDistribution was ignored before state format 5. The
// write changes only that field, because a new translation could add routes that no user was authorized for. balancer
// returns the balancer of a Service, or nil. The rules of [Due] apply.
func OutdatedServices(s State, balancer func(namespace, name string) *clusterpb.Balancer) (writes []Write) {
	for _, obj := range s.List(kinds.Services) {
		svc, ok := obj.(*corev1.Service)
		live := balancer(obj.GetNamespace(), obj.GetName()).GetSpec()
		if !ok || live == nil || live.GetTrafficDistribution() == network.TrafficDistribution(svc) {
			continue
		}
		next := proto.CloneOf(live)
		next.TrafficDistribution = network.TrafficDistribution(svc)
		writes = append(writes, Write{Object: svc, apply: func(p *planner, _ kinds.Object) { p.request.Balancers = append(p.request.Balancers, next) }})
	}
	return writes
}
