package split

import (
	"fmt"
	"path"
	"slices"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// A Peer is one of the services of a stack that belong on one node. Some of them share a directory of the project. The
// others share a local volume with those.
type Peer struct {
	Service *clusterpb.Service
	// Running are the IDs of the nodes that have a task with the shared storage. Data are those that may have data.
	Running, Data []string
	links         []Storage
}

// findPeers returns the service, followed by its peers. It returns nil if there are none.
func (s *Service) findPeers() []*Peer {
	own := s.service.GetSpec()
	if stack.Of(own) == "" || kubename.Owner(own.GetLabels()) != "" || len(pod.Mounts(own.GetTask())) == 0 {
		return nil
	}
	services := state.StackServices(s.state, stack.Of(own))
	services = slices.DeleteFunc(services, func(svc *clusterpb.Service) bool { return svc.GetId() == s.service.GetId() })
	dataVolumes := projectVolumes(append(services, s.service))
	hasBinds := func(svc *clusterpb.Service) bool {
		return len(For(s.state, svc).projectBinds(svc.GetSpec().GetTask())) > 0
	}
	if len(dataVolumes) == 0 && !slices.ContainsFunc(services, hasBinds) {
		return nil
	}
	var others []*Peer
	for _, svc := range services {
		others = append(others, For(s.state, svc).asPeer())
	}
	peers, sharesBind := []*Peer{s.asPeer()}, false
	for i := 0; i < len(peers); i++ {
		for _, other := range others {
			of, shares := peers[i].sharedWith(other)
			hasDataVolume := slices.ContainsFunc(other.links, func(link Storage) bool { return dataVolumes[link.Volume] })
			sharesBind = sharesBind || shares && (of.Volume == "" || hasDataVolume)
			if shares && !slices.Contains(peers, other) {
				peers = append(peers, other)
			}
		}
	}
	if !sharesBind {
		return nil
	}
	return peers
}

// projectVolumes returns the names of the volumes that replace directories of the project. Such a volume binds its
// services to its node. If two of them were created on different nodes, a service that mounts both could never run.
func projectVolumes(services []*clusterpb.Service) map[string]bool {
	names := make(map[string]bool)
	for _, svc := range services {
		for _, m := range pod.Mounts(svc.GetSpec().GetTask()) {
			if project.IsMount(m) {
				names[m.GetVolume().GetVolume().GetName()] = true
			}
		}
	}
	return names
}

func (s *Service) asPeer() *Peer {
	own := s.service.GetSpec()
	t := &clusterpb.Task{ServiceId: s.service.GetId(), ServiceName: own.GetName(), ServiceLabels: own.GetLabels(), Spec: own.GetTask()}
	p := &Peer{Service: s.service, links: s.links(t)}
	for _, of := range s.Of(t) {
		p.Data = append(p.Data, s.Nodes(of)...)
	}
	isLink := func(of Storage) bool { return slices.Contains(p.links, of) }
	for t := range s.state.TasksOf(s.service.GetId()) {
		isNew := t.GetNodeId() != "" && lifecycle.Wanted(t) && !slices.Contains(p.Running, t.GetNodeId())
		if isNew && slices.ContainsFunc(s.links(t), isLink) {
			p.Running = append(p.Running, t.GetNodeId())
		}
	}
	return p
}

// links returns the storage that a task can share with another service, bind mounts first.
func (s *Service) links(t *clusterpb.Task) []Storage {
	volumes := slices.DeleteFunc(s.Of(t), func(of Storage) bool { return of.Volume == "" })
	return append(s.projectBinds(t.GetSpec()), volumes...)
}

// projectBinds returns the bind mounts of the project's directories. Any other path may be on a file server, or mean a
// different directory on each node. Docker's CLI labels none, so for its stacks the result is a guess.
func (s *Service) projectBinds(t *clusterpb.TaskSpec) (all []Storage) {
	own := s.service.GetSpec()
	_, hasRecord := state.Stack(s.state, stack.Of(own))
	for _, m := range pod.Mounts(t) {
		dir := hostdata.Dir{Source: path.Clean(m.GetBind().GetSource())}
		isLabeled := s.lists(hostdata.ProjectBindsLabel, m)
		isGuess := !isLabeled && !hasRecord && spec.Replicas(own) == 1 && !hostdata.Within(dir.Source, "/mnt")
		if (isLabeled || isGuess) && hostdata.IsFixedDir(m) && !spec.IsGlobal(own) && !s.allowsSplit(m) {
			all = append(all, Storage{Bind: dir, ReadOnly: m.GetReadOnly(), guessed: isGuess})
		}
	}
	return all
}

// overlaps reports whether data that is written through one storage is visible through the other.
func (s Storage) overlaps(other Storage) bool {
	a, b := s.Bind.Source, other.Bind.Source
	return s.Volume == other.Volume && (hostdata.Within(a, b) || hostdata.Within(b, a)) && (!s.ReadOnly || !other.ReadOnly)
}

// sharedWith returns the first storage that the peer shares with another.
func (p *Peer) sharedWith(other *Peer) (Storage, bool) {
	for _, of := range p.links {
		if p != other && slices.ContainsFunc(other.links, of.overlaps) {
			return of, true
		}
	}
	return Storage{}, false
}

// separations describes the peers whose writes some tasks of the service do not see. nodesOf returns the IDs of the
// nodes of a peer's tasks. A guess is no reason for a warning.
func (s *Service) separations(nodesOf func(*Peer) []string) (problems []string) {
	for _, p := range s.Peers() {
		own, theirs := s.Peers()[0], nodesOf(p)
		if len(theirs) == 0 {
			theirs = p.Data
		}
		apart := slices.DeleteFunc(slices.Clone(nodesOf(own)), func(id string) bool { return slices.Contains(theirs, id) })
		i := slices.IndexFunc(p.links, func(of Storage) bool {
			return of.Volume == "" && !of.ReadOnly && !of.guessed && slices.ContainsFunc(own.links, of.overlaps)
		})
		if i >= 0 && len(apart) > 0 && len(theirs) > 0 {
			problems = append(problems, fmt.Sprintf("tasks on %s do not see the data that service %s writes to %s on %s",
				s.names(apart), p.Service.GetSpec().GetName(), p.links[i], s.names(theirs)))
		}
	}
	return problems
}
