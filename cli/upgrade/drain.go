package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// drainedLabel marks a node that an upgrade drained and must make active again. It is a label because a leader of any
// version can store labels.
const drainedLabel = "muster.upgrade"

func drainedByUpgrade(n *clusterpb.Node) bool { return n.GetSpec().GetLabels()[drainedLabel] != "" }

func markDrained(s *clusterpb.NodeSpec) {
	proto.Merge(s, &clusterpb.NodeSpec{Availability: clusterpb.NodeSpec_AVAILABILITY_DRAIN, Labels: map[string]string{drainedLabel: "drained"}})
}

// unmark undoes markDrained, but keeps an availability that a user has set since.
func unmark(s *clusterpb.NodeSpec) {
	if s.GetLabels()[drainedLabel] != "" && s.GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN {
		s.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE
	}
	delete(s.GetLabels(), drainedLabel)
}

func (c *cluster) editNode(ctx context.Context, id string, edit func(*clusterpb.NodeSpec)) error {
	return client.Update(ctx, func() (*clusterpb.Node, error) { return c.node(ctx, id) }, func(n *clusterpb.Node) error {
		s := new(clusterpb.NodeSpec)
		proto.Merge(s, n.GetSpec())
		if edit(s); proto.Equal(s, n.GetSpec()) {
			return nil
		}
		_, err := c.nodes.UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: id, Version: n.GetVersion(), Spec: s})
		return err
	})
}

// liveTasks lists the non-terminal tasks on a node.
func (c *cluster) liveTasks(ctx context.Context, nodeID string) ([]*clusterpb.Task, error) {
	all, err := client.ListTasks(ctx, c.tasks, &controlpb.ListTasksRequest{NodeIds: []string{nodeID}})
	return slices.DeleteFunc(all, func(t *clusterpb.Task) bool { return lifecycle.Ended(t.GetStatus().GetState()) }), err
}

// reasonNotToDrain returns the reason not to drain a node, or "" if the node should be drained. A typical reason is
// that the drain would cause an outage, whereas a daemon restart without a drain leaves the tasks running.
func (c *cluster) reasonNotToDrain(ctx context.Context, n *clusterpb.Node) (string, error) {
	if !lifecycle.Active(n) {
		return "it is not active", nil
	}
	tasks, err := c.liveTasks(ctx, n.GetId())
	if err != nil {
		return "", err
	}
	movable := make(map[string]bool) // by service id
	for _, t := range tasks {
		if movable[t.GetServiceId()] {
			continue
		}
		r, err := c.services.GetService(ctx, &controlpb.GetServiceRequest{Service: t.GetServiceId()})
		switch s := r.GetService().GetSpec(); {
		case errdefs.IsNotFound(err), s.GetGlobal() != nil:
			continue
		case err != nil:
			return "", err
		case spec.IsJob(s):
			return pod.ShortName(t) + " is a running job", nil
		case pod.IsKubernetes(t.GetSpec()): // an eviction would end the pod and erase its emptyDir volumes
			return pod.ShortName(t) + " is a Kubernetes pod", nil
		case hasLocalVolume(t):
			return pod.ShortName(t) + " has a volume on this node", nil
		}
		places, err := c.services.ExplainService(ctx, &controlpb.ExplainServiceRequest{Service: t.GetServiceId()})
		if err != nil {
			return "", err
		}
		if !slices.ContainsFunc(places.GetNodes(), func(v *controlpb.NodeVerdict) bool { return v.GetPlace() > 0 && v.GetNodeId() != n.GetId() }) {
			return "no other node can run " + pod.ShortName(t), nil
		}
		movable[t.GetServiceId()] = true
	}
	if len(tasks) > 0 && len(movable) == 0 {
		return "it runs only global services", nil
	}
	return "", nil
}

func hasLocalVolume(t *clusterpb.Task) bool {
	return slices.ContainsFunc(t.GetSpec().GetContainers(), func(c *clusterpb.ContainerSpec) bool {
		return slices.ContainsFunc(c.GetMounts(), func(m *clusterpb.Mount) bool {
			return m.GetVolume() != nil && !volume.IsExternal(m.GetVolume().GetVolume())
		})
	})
}

// checkRecovered returns an error if a service runs fewer tasks than desired and also fewer than it ran before. A
// service that was already short of tasks therefore does not block an upgrade. Jobs are not checked.
func checkRecovered(before, now []*controlpb.ServiceView) error {
	ran := make(map[string]uint32)
	for _, v := range before {
		ran[v.GetService().GetId()] = v.GetRunning()
	}
	for _, v := range now {
		if s := v.GetService(); !spec.IsJob(s.GetSpec()) && v.GetRunning() < min(ran[s.GetId()], v.GetDesired()) {
			return fmt.Errorf("service %s runs %d of %d tasks", s.GetSpec().GetName(), v.GetRunning(), v.GetDesired())
		}
	}
	return nil
}
