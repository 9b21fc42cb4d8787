package legacy

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

const maxHistory = 10

func putService(r *replica, next *clusterpb.Service) error {
	id, name := next.GetId(), next.GetSpec().GetName()
	old := r.services[id]
	if id == "" || name == "" || next.GetVersion() != old.GetVersion() {
		return errRejected
	}
	for _, other := range r.services {
		if other != old && other.GetSpec().GetName() == name {
			return errRejected
		}
	}
	svc, err := withNewSpec(r, cmp.Or(old, &clusterpb.Service{Id: id, CreatedAt: r.now}), next)
	if err != nil {
		return err
	}
	if old != nil && svc.GetSpecVersion() != old.GetSpecVersion() {
		if svc.Update = next.GetUpdate(); svc.GetUpdate().GetVersion() != 0 || rollout.HasNone(svc.GetUpdate().GetState()) {
			svc.Update = &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING}
		}
		svc.Update.StartedAt, svc.Update.Version = cmp.Or(svc.GetUpdate().GetStartedAt(), r.now), r.index
	}
	put(r, r.services, id, svc)
	return nil
}

// withNewSpec returns a copy of the service "old" with the spec of the service "next". In the old release, the spec
// includes Images and Restarts.
func withNewSpec(r *replica, old, next *clusterpb.Service) (*clusterpb.Service, error) {
	ports, err := publishPorts(r, old, next)
	if err != nil {
		return nil, err
	}
	svc := clone(old)
	svc.Spec, svc.Images, svc.Restarts = next.GetSpec(), next.GetImages(), next.GetRestarts()
	svc.Ports, svc.Version, svc.UpdatedAt = ports, r.index, r.now
	tasksOf := func(s *clusterpb.Service) *clusterpb.SpecRecord {
		spec := &clusterpb.ServiceSpec{Task: s.GetSpec().GetTask(), Ports: s.GetSpec().GetPorts()}
		return &clusterpb.SpecRecord{Spec: spec, Images: s.GetImages(), Restarts: s.GetRestarts()}
	}
	sameTasks := proto.Equal(tasksOf(old), tasksOf(svc))
	if old.GetSpec() == nil || !sameTasks {
		svc.SpecVersion = r.index
	}
	if old.GetSpec() == nil || sameTasks && proto.Equal(old.GetSpec(), svc.GetSpec()) {
		return svc, nil
	}
	record := tasksOf(old)
	record.Number, record.Spec, record.SpecVersion = 1, old.GetSpec(), old.GetSpecVersion()
	record.CreatedAt, record.Outcome = old.GetUpdatedAt(), outcomeOf(old.GetUpdate().GetState())
	if n := len(old.GetHistory()); n > 0 {
		record.Number += old.GetHistory()[n-1].GetNumber()
	}
	if svc.History = append(svc.History, record); len(svc.GetHistory()) > maxHistory {
		drop, otherTasks := 0, func(h *clusterpb.SpecRecord) bool { return h.GetSpecVersion() != svc.GetSpecVersion() }
		if otherTasks(svc.GetHistory()[0]) && !slices.ContainsFunc(svc.GetHistory()[1:], otherTasks) {
			drop = 1
		}
		svc.History = slices.Delete(svc.GetHistory(), drop, drop+1)
	}
	return svc, nil
}

// publishPorts allocates a published port wherever the new spec does not specify one, and rejects conflicts. During a
// rollback, the error's text is stored in the rollout's status.
func publishPorts(r *replica, old, next *clusterpb.Service) (ports []*clusterpb.Port, err error) {
	if len(next.GetSpec().GetPorts()) == 0 {
		return nil, nil
	}
	owners, meshed := portOwners(r, old.GetId())
	taken := make(map[port.Key]bool)
	for _, p := range next.GetSpec().GetPorts() {
		taken[port.Of(p)] = true
	}
	for _, p := range next.GetSpec().GetPorts() {
		if p = clone(p); p.GetPublished() == 0 && !port.HasHostMode(p) {
			p.Published = choosePort(p, slices.Concat(next.GetPorts(), old.GetPorts()), taken, owners)
			taken[port.Of(p)] = true
		}
		if p.GetPublished() > port.Max || p.GetPublished() == 0 && !port.HasHostMode(p) {
			return nil, fmt.Errorf("no port of %s is free for %s", port.IngressRange(), port.ProtocolName(port.Protocol(p)))
		}
		ports = append(ports, p)
	}
	keys := make(map[port.Key]bool)
	for _, p := range ports {
		if keys[port.Of(p)] {
			return nil, fmt.Errorf("port %s is published twice", port.Of(p))
		}
		keys[port.Of(p)] = p.GetPublished() != 0
	}
	for _, p := range ports {
		key, owner := port.Of(p), owners[port.Of(p)]
		if port.HasHostMode(p) {
			owner = meshed[key]
		}
		if owner != "" {
			return nil, fmt.Errorf("port %s is published by service %s", key, owner)
		}
	}
	return ports, nil
}

// portOwners maps each port to the name of the service that publishes it, ignoring the service that the argument
// "except" identifies. The result "owners" covers all publish modes, and the result "meshed" covers only ingress mode.
func portOwners(r *replica, except string) (owners, meshed map[port.Key]string) {
	owners, meshed = make(map[port.Key]string), make(map[port.Key]string)
	for _, svc := range sorted(r.services) {
		for _, p := range svc.GetPorts() {
			if key := port.Of(p); svc.GetId() != except && p.GetPublished() != 0 {
				if owners[key] = cmp.Or(owners[key], svc.GetSpec().GetName()); port.IsMeshed(p) {
					meshed[key] = svc.GetSpec().GetName()
				}
			}
		}
	}
	return owners, meshed
}

// choosePort returns the first preferred ingress-mode port that has the same target and protocol as p and is not taken.
// If there is none, it returns the lowest free port, or 0 if no port is free.
func choosePort(p *clusterpb.Port, preferred []*clusterpb.Port, taken map[port.Key]bool, owners map[port.Key]string) uint32 {
	for _, q := range preferred {
		if port.IsMeshed(q) && q.GetTarget() == p.GetTarget() && port.Protocol(q) == port.Protocol(p) && !taken[port.Of(q)] {
			return q.GetPublished()
		}
	}
	for free := (&clusterpb.Port{Protocol: p.GetProtocol(), Published: 30000}); free.GetPublished() <= 32767; free.Published++ {
		if key := port.Of(free); !taken[key] && owners[key] == "" {
			return free.GetPublished()
		}
	}
	return 0
}

func setUpdateStatus(r *replica, u *raftpb.SetUpdateStatus) error {
	old, status := r.services[u.GetServiceId()], clone(u.GetStatus())
	if old == nil || old.GetSpecVersion() != u.GetSpecVersion() {
		return nil
	}
	if v := status.GetVersion(); v != 0 && v != old.GetUpdate().GetVersion() {
		return errRejected
	}
	if status.Version = old.GetUpdate().GetVersion(); u.GetSpec() == nil && proto.Equal(status, old.GetUpdate()) {
		return nil
	}
	if status.Version = r.index; status.GetPromoted() && !old.GetUpdate().GetPromoted() {
		promoteCanaries(r, old)
	}
	svc := clone(old)
	if svc.Update = status; u.GetSpec() != nil {
		if back, err := withNewSpec(r, svc, &clusterpb.Service{Spec: u.GetSpec(), Images: u.GetImages(), Restarts: u.GetRestarts()}); err == nil {
			svc = back
		} else {
			status.PausedFrom, status.State, status.Message = status.GetState(), clusterpb.UpdateStatus_STATE_PAUSED, "cannot roll back: "+err.Error()
		}
	}
	put(r, r.services, svc.GetId(), svc)
	return nil
}

func promoteCanaries(r *replica, svc *clusterpb.Service) {
	promoted, replaced := rollout.TakeOver(svc, slices.DeleteFunc(sorted(r.tasks), func(t *clusterpb.Task) bool { return t.GetServiceId() != svc.GetId() }))
	for _, old := range promoted {
		t := clone(old)
		t.Canary = false
		r.setTask(t)
	}
	for _, t := range replaced {
		r.setDesired(&raftpb.SetDesired{Id: t.GetId(), Desired: lifecycle.Shutdown, Reason: "out of date"})
	}
}
