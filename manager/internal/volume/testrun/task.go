package testrun

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/scratch"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// home returns the node of a subject's copy, as far as templates need it. The node may have been removed.
func (s subject) home(st *state.State) *clusterpb.Node {
	n, _ := st.Node(s.series.GetNodeId())
	return cmp.Or(n, &clusterpb.Node{Id: s.series.GetNodeId(), Description: &clusterpb.NodeDescription{Hostname: s.series.GetHostname()}})
}

// checkAuthors rejects a command that a user could have set who may not execute commands in the service. The service may
// have mounted the volume after the command was authorized, and the state does not record the author.
func (s subject) checkAuthors(st *state.State, svc *clusterpb.Service) error {
	v, service := access.ObjectOf(event.Volume, volumeapi.Named(st, s.name).GetSpec()), access.ObjectOf(event.Service, svc.GetSpec())
	gainsAccess := func(u *clusterpb.User) bool {
		return access.Allows(u, access.UpdateVolume, v) && !access.Allows(u, access.ExecService, service)
	}
	if s.policy.GetBackupTestCommand() != "" && slices.ContainsFunc(claims.Users(st), gainsAccess) {
		return errtext.Preconditionf("a user may change the volume's test, but may not execute commands in service %s: "+
			"put both into the same scopes, or test without a command", svc.GetSpec().GetName())
	}
	return nil
}

// task returns the scratch task for the next task of a service. It has no node yet.
func (s subject) task(st *state.State, svc *clusterpb.Service, next *clusterpb.Task, now time.Time) (*clusterpb.Task, error) {
	if err := s.checkAuthors(st, svc); err != nil {
		return nil, err
	}
	if reason := svc.GetSpec().GetBlocked(); reason != "" {
		return nil, errtext.Preconditionf("service %s cannot start tasks: %s", svc.GetSpec().GetName(), reason)
	}
	t := proto.CloneOf(slot.Current(svc).Task(scratch.NewTaskID(), slot.Slot{Number: next.GetSlot(), Node: next.GetSlotNodeId()}, now))
	t.ProgressDeadline, t.ListenedPorts = svc.GetSpec().GetUpdate().GetProgressDeadline(), listenedPorts(st, svc)
	if err := expandMounts(t, next, s.home(st)); err != nil {
		return nil, err
	}
	isolate(t)
	return t, nil
}

// listenedPorts returns the ports that show when a service without a check has started.
func listenedPorts(st *state.State, svc *clusterpb.Service) []uint32 {
	if main := pod.Main(svc.GetSpec().GetTask()); spec.Checks(main.GetHealth()) || main.GetReadiness() != nil {
		return nil
	}
	for t := range st.TasksOf(svc.GetId()) {
		if status := pod.MainStatus(t.GetStatus()); lifecycle.Serving(t) && t.GetSpecVersion() == svc.GetSpecVersion() && len(status.GetSilentPorts()) == 0 {
			return status.GetListenedPorts()
		}
	}
	return nil
}

// expandMounts expands the sources of the mounts as the service's own task does, because the test may run on another node.
func expandMounts(t, original *clusterpb.Task, home *clusterpb.Node) (err error) {
	original.NodeId = home.GetId()
	expand := func(text *string) {
		if err == nil {
			*text, err = spec.ExpandText(*text, original, home)
		}
	}
	for _, m := range pod.Mounts(t.GetSpec()) {
		if v := m.GetVolume(); v.GetVolume() != nil {
			expand(&v.Volume.Name)
			expand(&v.Subpath)
			v.Volume.Options = nil // they may lead to a file server or a device
		}
		if b := m.GetBind(); b != nil {
			expand(&b.Source)
		}
	}
	return err
}

// isolate removes a task's connections to the cluster and to its host, apart from the mounts, which the node isolates.
func isolate(t *clusterpb.Task) {
	s := t.GetSpec()
	names := []string{t.GetServiceName()}
	for _, a := range s.GetNetworks() {
		names = append(names, a.GetAliases()...)
	}
	s.Hosts = append(s.Hosts, scratch.Address+" "+strings.Join(names, " ")) // checks and commands may connect by name
	t.Ports, t.Attachments = nil, []*clusterpb.Attachment{{NetworkId: network.None, Addresses: []string{scratch.Address}}}
	s.Networks, s.Log = nil, &clusterpb.LogDriver{Name: logdriver.Local}
	for _, mode := range []*clusterpb.NamespaceMode{&s.Pid, &s.Ipc, &s.Uts} {
		if *mode == clusterpb.NamespaceMode_NAMESPACE_MODE_HOST {
			*mode = clusterpb.NamespaceMode_NAMESPACE_MODE_PRIVATE
		}
	}
	if p := s.GetPlacement(); p != nil { // the task is not a replica
		p.MaxPerNode, p.TaskAffinities, p.Affinities = 0, nil, nil
	}
	if a := s.GetServiceAccount(); a != nil {
		a.Automount = false
	}
	if r := s.GetReservations(); r != nil {
		r.Generic = nil
	}
	for _, c := range s.GetContainers() {
		// A device may hold live data. An init container keeps its privileges, which it usually needs for sysctls.
		c.Devices, c.DeviceRules, c.Privileged = nil, nil, c.GetPrivileged() && c.GetRole() == pod.Init
		for _, f := range c.GetFiles() {
			f.AccountFiles = nil
		}
	}
}
