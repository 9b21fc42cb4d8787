package streams

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// PodMetrics returns the usage of the selected running pods of a namespace, or of all namespaces if it is empty. If
// name is set, it returns that pod or NotFound. Nodes measure a pod as a whole, so its first container shows the total.
func (h *Handler) PodMetrics(ctx context.Context, namespace, name string, selector labels.Selector) (*metricsv1beta1.PodMetricsList, error) {
	selected := slices.DeleteFunc(h.source.Pods(namespace), func(p view.Pod) bool {
		return name != "" && p.Name != name || !selector.Matches(labels.Set(p.Labels)) ||
			p.Task.GetNodeId() == "" || lifecycle.Ended(p.Task.GetStatus().GetState())
	})
	var serviceIDs, nodeIDs []string
	for _, p := range selected {
		serviceIDs, nodeIDs = append(serviceIDs, p.Task.GetServiceId()), append(nodeIDs, p.Task.GetNodeId())
	}
	byTask := make(map[string]*statspb.TaskStats)
	slices.Sort(serviceIDs)
	for ids := range slices.Chunk(slices.Compact(serviceIDs), id.Most) {
		tasks, err := h.measure(ctx, nodeIDs, ids)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			byTask[t.GetTaskId()] = t
		}
	}
	list := &metricsv1beta1.PodMetricsList{TypeMeta: metricsType("PodMetricsList"), Items: []metricsv1beta1.PodMetrics{}}
	for _, p := range selected {
		if t := byTask[p.Task.GetId()]; t != nil {
			list.Items = append(list.Items, metricsv1beta1.PodMetrics{
				TypeMeta: metricsType("PodMetrics"), ObjectMeta: metav1.ObjectMeta{Name: p.Name, Namespace: p.Namespace, Labels: p.Labels},
				Timestamp: metav1.NewTime(usage.Latest(t).GetAt().AsTime()), Window: metav1.Duration{Duration: usage.Period},
				Containers: []metricsv1beta1.ContainerMetrics{{Name: p.Spec.Containers[0].Name, Usage: total(t)}},
			})
		}
	}
	if name != "" && len(list.Items) == 0 {
		return nil, apierrors.NewNotFound(metricsv1beta1.Resource(kinds.Pods), name)
	}
	return list, nil
}

// NodeMetrics returns the usage of the selected nodes, which is the total of the tasks that the user may read. If name
// is set, it returns that node or NotFound.
func (h *Handler) NodeMetrics(ctx context.Context, name string, selector labels.Selector) (*metricsv1beta1.NodeMetricsList, error) {
	selected := slices.DeleteFunc(h.source.Nodes(), func(n *corev1.Node) bool {
		return name != "" && n.Name != name || !selector.Matches(labels.Set(n.Labels)) || n.Status.Conditions[0].Status == corev1.ConditionUnknown
	})
	var nodeIDs []string
	for _, n := range selected {
		nodeIDs = append(nodeIDs, n.Status.NodeInfo.MachineID)
	}
	tasks, err := h.measure(ctx, nodeIDs, nil)
	if err != nil {
		return nil, err
	}
	byNode := make(map[string][]*statspb.TaskStats)
	for _, t := range tasks {
		byNode[t.GetNodeId()] = append(byNode[t.GetNodeId()], t)
	}
	list := &metricsv1beta1.NodeMetricsList{TypeMeta: metricsType("NodeMetricsList"), Items: []metricsv1beta1.NodeMetrics{}}
	for i, n := range selected {
		list.Items = append(list.Items, metricsv1beta1.NodeMetrics{
			TypeMeta: metricsType("NodeMetrics"), ObjectMeta: metav1.ObjectMeta{Name: n.Name, Labels: n.Labels},
			Timestamp: metav1.NewTime(time.Now()), Window: metav1.Duration{Duration: usage.Period}, Usage: total(byNode[nodeIDs[i]]...),
		})
	}
	if name != "" && len(list.Items) == 0 {
		return nil, apierrors.NewNotFound(metricsv1beta1.Resource(kinds.Nodes), name)
	}
	return list, nil
}

// measure queries nodes for the tasks of the services, or for all tasks. It omits the nodes whose query fails. It
// returns an error only if all queries fail or if a node denies permission.
func (h *Handler) measure(ctx context.Context, nodeIDs, serviceIDs []string) ([]*statspb.TaskStats, error) {
	var nodes []*clusterpb.Node
	for _, nodeID := range slices.Compact(slices.Sorted(slices.Values(nodeIDs))) {
		nodes = append(nodes, &clusterpb.Node{Id: nodeID})
	}
	request := &statspb.ListStatsRequest{ServiceIds: serviceIDs, Window: durationpb.New(usage.Period)}
	tasks, failures := usage.Gather(ctx, statspb.NewStatsServiceClient(h.conn), nodes, request)
	if i := slices.IndexFunc(failures, errdefs.IsPermissionDenied); i >= 0 {
		return nil, failures[i]
	}
	if len(failures) > 0 && len(failures) == len(nodes) {
		return nil, failures[0]
	}
	return tasks, nil
}

func total(tasks ...*statspb.TaskStats) corev1.ResourceList {
	var cores float64
	var memory uint64
	for _, t := range tasks {
		rate, _ := usage.Mean(t) // zero for a task that has just started
		cores, memory = cores+rate.Cores, memory+usage.Latest(t).GetMemoryBytes()
	}
	return corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewScaledQuantity(int64(cores*1e9), resource.Nano),
		corev1.ResourceMemory: *resource.NewQuantity(int64(memory), resource.BinarySI),
	}
}

func metricsType(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: metricsv1beta1.SchemeGroupVersion.String(), Kind: kind}
}
