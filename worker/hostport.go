package worker

import (
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/task"
)

// chooseHostPorts returns t's host-mode ports with their published numbers filled in. If a port has no number, the
// function chooses one. The choice avoids the ports of the node's other tasks, of the routing mesh, and of the node
// itself (listed in "own"). The error is AlreadyExists if another task or the node uses a port that t requests, and
// ResourceExhausted if no port is free.
func chooseHostPorts(
	t *clusterpb.Task, tasks map[string]task.Snapshot, mesh map[port.Key]*dispatchpb.MeshPort, own []port.Key,
) ([]*clusterpb.Port, error) {
	used := make(map[port.Key]string) // the user of each port
	for _, key := range own {
		used[key] = "the cluster"
	}
	for id, other := range tasks {
		if id == t.GetId() || lifecycle.Ended(other.Status.GetState()) {
			continue
		}
		for _, p := range other.Status.GetHostPorts() {
			used[port.Of(p)] = "task " + id
		}
	}
	var chosen []*clusterpb.Port
	for _, p := range t.GetPorts() {
		if !port.HasHostMode(p) {
			continue
		}
		p = proto.CloneOf(p)
		if p.GetPublished() == 0 {
			if p.Published = freePort(port.Protocol(p), used, mesh); p.GetPublished() == 0 {
				return nil, fmt.Errorf("no host port in %s is free on this node: %w", port.HostRange(), errdefs.ErrResourceExhausted)
			}
		}
		k := port.Of(p)
		if other := used[k]; other != "" {
			return nil, fmt.Errorf("host port %d is already in use on this node by %s: %w", p.GetPublished(), other, errdefs.ErrAlreadyExists)
		}
		used[k] = "task " + t.GetId()
		chosen = append(chosen, p)
	}
	return chosen, nil
}

// freePort returns the lowest unused port, or 0.
func freePort(protocol clusterpb.Port_Protocol, used map[port.Key]string, mesh map[port.Key]*dispatchpb.MeshPort) uint32 {
	for n := port.HostRange().First; n <= port.HostRange().Last; n++ {
		k := port.Key{Protocol: protocol, Number: n}
		if _, taken := used[k]; !taken && mesh[k] == nil {
			return n
		}
	}
	return 0
}
