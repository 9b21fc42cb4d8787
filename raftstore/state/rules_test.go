package state_test

import (
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// Constructors that keep the tables of these tests readable.

func cluster() *raftpb.Change {
	return state.CreateCluster(&raftpb.CreateCluster{
		Id: "c1", DataPathPort: 4789, RootCa: []byte("ca"), RootCaKey: []byte("key"),
		WorkerSecret: "w", ManagerSecret: "m", GossipKeys: [][]byte{{1}},
	})
}

func network(id, name string, subnets ...string) *raftpb.Change {
	return storetest.Network(id, name, subnets...)
}

func node(id string) *raftpb.Change {
	return state.PutNode(&raftpb.PutNode{Id: id, Role: clusterpb.NodeRole_NODE_ROLE_WORKER})
}

func service(id, name string, ports ...*clusterpb.Port) *raftpb.Change {
	return serviceAt(id, name, 0, ports...)
}

func serviceAt(id, name string, version uint64, ports ...*clusterpb.Port) *raftpb.Change {
	return state.PutService(&raftpb.PutService{Id: id, Version: version, Spec: &clusterpb.ServiceSpec{
		Name:  name,
		Task:  &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "nginx"}}},
		Ports: ports,
	}})
}

func ingress(published uint32) *clusterpb.Port {
	return &clusterpb.Port{Target: 80, Published: published, Mode: clusterpb.Port_MODE_INGRESS}
}

func host(published uint32) *clusterpb.Port {
	return &clusterpb.Port{Target: 80, Published: published, Mode: clusterpb.Port_MODE_HOST}
}

func udp(p *clusterpb.Port) *clusterpb.Port {
	p.Protocol = clusterpb.Port_PROTOCOL_UDP
	return p
}

func at(hostIP string, p *clusterpb.Port) *clusterpb.Port {
	p.HostIp = hostIP
	return p
}

func target(n uint32, p *clusterpb.Port) *clusterpb.Port {
	p.Target = n
	return p
}

func task(id, serviceID string) *raftpb.Change {
	return state.CreateTask(&clusterpb.Task{Id: id, ServiceId: serviceID, Slot: 1, Desired: lifecycle.Running})
}

func observe(id string, to clusterpb.TaskState) *raftpb.Change {
	return state.ObserveTask(id, &clusterpb.TaskStatus{State: to})
}

func changes(c ...*raftpb.Change) []*raftpb.Change { return c }

// TestRejectedChanges checks the error kind and message of each rejected change.
func TestRejectedChanges(t *testing.T) {
	expiry := timestamppb.New(storetest.Start().Add(time.Hour))
	tests := map[string]struct {
		before []*raftpb.Change
		change *raftpb.Change
		is     func(error) bool
		text   string
	}{
		"cluster created twice": {
			changes(cluster()), cluster(),
			errdefs.IsAlreadyExists, "the cluster exists already",
		},
		"stale cluster version": {
			changes(cluster()), state.PutClusterSpec(7, &clusterpb.ClusterSpec{}),
			errdefs.IsConflict, "the cluster was changed meanwhile: its version is 1, not 7",
		},
		"cluster changed before creation": {
			nil, state.PutClusterSpec(0, &clusterpb.ClusterSpec{}),
			errdefs.IsNotFound, "there is no cluster yet",
		},
		"join secret rotated before creation": {
			nil, state.RotateJoinSecret(clusterpb.NodeRole_NODE_ROLE_WORKER, "w"),
			errdefs.IsNotFound, "there is no cluster yet",
		},
		"join secret without a role": {
			changes(cluster()), state.RotateJoinSecret(clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED, "w"),
			errdefs.IsInvalidArgument, "role NODE_ROLE_UNSPECIFIED: use worker or manager",
		},
		"gossip keys rotated before creation": {
			nil, state.RotateGossipKeys(0, [][]byte{{1}}),
			errdefs.IsNotFound, "there is no cluster yet",
		},
		"stale gossip key version": {
			changes(cluster()), state.RotateGossipKeys(7, [][]byte{{1}}),
			errdefs.IsConflict, "the set of secrets was changed meanwhile: its version is 1, not 7",
		},
		"network without a name": {
			nil, network("x1", ""),
			errdefs.IsInvalidArgument, "a network needs an id and a name",
		},
		"network without an id": {
			nil, network("", "front"),
			errdefs.IsInvalidArgument, "a network needs an id and a name",
		},
		"network created twice": {
			changes(network("x1", "front")), network("x1", "back"),
			errdefs.IsAlreadyExists, "network back exists already",
		},
		"network's name taken": {
			changes(network("x1", "front")), network("x2", "front"),
			errdefs.IsAlreadyExists, `a network named "front" exists already`,
		},
		"network's subnet taken": {
			changes(network("x1", "front", "10.0.0.0/16", "fd00::/64")), network("x2", "back", "10.1.0.0/16", "fd00::/32"),
			errdefs.IsConflict, "network back: fd00::/32 overlaps network front",
		},
		"network's subnets overlap": {
			nil, network("x1", "front", "10.0.0.0/16", "10.0.1.0/24"),
			errdefs.IsInvalidArgument, "network front: its subnets 10.0.0.0/16 and 10.0.1.0/24 overlap",
		},
		"invalid subnet": {
			nil, network("x1", "front", "10.0.0.1/16"),
			errdefs.IsInvalidArgument, `network front: "10.0.0.1/16" is not a prefix such as 10.0.0.0/16`,
		},
		"network removed twice": {
			nil, state.DeleteNetwork("x1"),
			errdefs.IsNotFound, "network x1 is gone",
		},
		"remove ingress network with published ports": {
			changes(network("ingress", "ingress"), service("s1", "web", ingress(80)), service("s2", "agent", host(81))), state.DeleteNetwork("ingress"),
			errdefs.IsFailedPrecondition, "network ingress is in use by the published ports of service web",
		},
		"publish port without ingress network": {
			changes(network("ingress", "ingress"), state.DeleteNetwork("ingress")), service("s1", "web", ingress(80)),
			errdefs.IsFailedPrecondition,
			"no port can be published: the network that they lead into was removed; make another one (network create --ingress), or publish on the nodes of the tasks alone (mode=host)",
		},
		"second ingress network": {
			changes(network("ingress", "ingress")), network("ingress", "mesh"),
			errdefs.IsAlreadyExists, "published ports lead into network ingress, and into one alone: remove that first",
		},
		"remove network used by a service": {
			changes(network("x1", "front", "10.0.0.0/24"), inNetworks("s1", "web", "front")), state.DeleteNetwork("x1"),
			errdefs.IsFailedPrecondition, "network front is in use by service web",
		},
		"remove network used by many services": {
			changes(
				network("x1", "front", "10.0.0.0/24"), inNetworks("s1", "web", "front"), inNetworks("s2", "db", "front"),
				inNetworks("s3", "app", "front"), inNetworks("s4", "cache", "front"), inNetworks("s5", "queue", "front"),
			), state.DeleteNetwork("x1"),
			errdefs.IsFailedPrecondition, "network front is in use by services app, cache, db and 2 more",
		},
		"remove network with tasks": {
			changes(
				network("x1", "front", "10.0.0.0/16"), node("n1"), task("t1", "s1"), task("t2", "s1"),
				assignIn("t1", "x1", "10.0.0.2"), assignIn("t2", "x1", "10.0.0.3"), observe("t2", lifecycle.Failed),
			), state.DeleteNetwork("x1"),
			errdefs.IsFailedPrecondition, "network front is in use until the tasks of service s1 have stopped",
		},
		"secret without a name": {
			nil, secret("f1", "", "x"),
			errdefs.IsInvalidArgument, "a secret needs an id and a name",
		},
		"secret's name taken": {
			changes(config("f1", "x"), secret("f2", "key", "x")), secret("f3", "key", "x"),
			errdefs.IsAlreadyExists, `a secret named "key" exists already`,
		},
		"stale config version": {
			changes(secret("f1", "key", "x")), secretAt("f1", "key", 7, "y"),
			errdefs.IsConflict, "secret key was changed meanwhile: its version is 1, not 7",
		},
		"remove secret used by a service": {
			changes(secret("f1", "key", "x"), serviceWithSecrets("s1", "web", 0, "key")), state.DeleteFile("f1"),
			errdefs.IsFailedPrecondition, "secret key is in use by service web",
		},
		"remove secret used by a task": {
			changes(secret("f1", "key", "x"), state.CreateTask(&clusterpb.Task{Id: "t1", ServiceName: "web", Files: []*clusterpb.ResolvedFile{{FileId: "f1"}}})),
			state.DeleteFile("f1"),
			errdefs.IsFailedPrecondition, "secret key is in use until the tasks of service web have stopped",
		},
		"service with unknown secret": {
			changes(config("f1", "x")), serviceWithSecrets("s1", "web", 0, "key"),
			errdefs.IsNotFound, `service web: there is no secret "key"`,
		},
		"secret removed twice": {
			nil, state.DeleteFile("f1"),
			errdefs.IsNotFound, "file f1 is gone",
		},
		"service in unknown network": {
			changes(network("x1", "front")), inNetworks("s1", "web", "back"),
			errdefs.IsNotFound, `service web: there is no network "back"`,
		},
		"service in a network that is full": {
			changes(network("x1", "front", "10.0.0.0/30"), inNetworks("s1", "web", "front")), inNetworks("s2", "db", "front"),
			errdefs.IsResourceExhausted, "network front has no address left: all 1 of 10.0.0.0/30 are in use" +
				"; recreate it with a larger subnet (--subnet, or networks.default.ipam.config for a stack's default network)",
		},
		"task gets the address of a service": {
			changes(network("x1", "front", "10.0.0.0/30"), inNetworks("s1", "web", "front"), node("n1"), task("t1", "s1")), assignIn("t1", "x1", "10.0.0.2"),
			errdefs.IsConflict, "address 10.0.0.2 is in use by service web",
		},
		"alias that is a service's name": {
			changes(network("x1", "front", "10.0.0.0/24"), inNetworks("s1", "DB", "front")), serviceWithAliases("s2", "web", "front", "db"),
			errdefs.IsAlreadyExists, `alias "db" cannot be had in network front: a service of that name is in it`,
		},
		"name that is a service's alias": {
			changes(network("x1", "front", "10.0.0.0/24"), serviceWithAliases("s1", "web", "front", "db")), inNetworks("s2", "DB", "front"),
			errdefs.IsAlreadyExists, `service web of network front has the alias "DB" there: no service of that name can be in it`,
		},
		"service without a name": {
			nil, service("s1", ""),
			errdefs.IsInvalidArgument, "a service needs an id and a name",
		},
		"name taken": {
			changes(service("s1", "web")), service("s2", "web"),
			errdefs.IsAlreadyExists, `a service named "web" exists already`,
		},
		"name differs only in case": {
			changes(service("s1", "Web")), service("s2", "weB"),
			errdefs.IsAlreadyExists, `a service named "Web" exists already, which is the same as "weB" in DNS`,
		},
		"renamed to a name that is taken": {
			changes(service("s1", "web"), service("s2", "db")), serviceAt("s2", "web", 1),
			errdefs.IsAlreadyExists, `a service named "web" exists already`,
		},
		"service created twice": {
			changes(service("s1", "web")), service("s1", "web2"),
			errdefs.IsAlreadyExists, "service web2 exists already",
		},
		"stale service version": {
			changes(service("s1", "web")), serviceAt("s1", "web", 9),
			errdefs.IsConflict, "service web was changed meanwhile: its version is 1, not 9",
		},
		"update removed service": {
			nil, serviceAt("s1", "web", 9),
			errdefs.IsNotFound, "service web is gone",
		},
		"service removed twice": {
			nil, state.DeleteService("s1"),
			errdefs.IsNotFound, "service s1 is gone",
		},
		"port taken": {
			changes(service("s1", "web", ingress(8111))), service("s2", "db", ingress(8111)),
			errdefs.IsAlreadyExists, "port 8111/tcp is published by service web",
		},
		"port taken, at another address": {
			changes(service("s1", "web", at("10.0.0.5", ingress(8111)))), service("s2", "db", at("10.0.0.6", ingress(8111))),
			errdefs.IsAlreadyExists, "port 8111/tcp is published by service web",
		},
		"udp port taken": {
			changes(service("s1", "web", udp(ingress(53)))), service("s2", "dns", udp(ingress(53))),
			errdefs.IsAlreadyExists, "port 53/udp is published by service web",
		},
		"ingress port conflicts with host port": {
			changes(service("s1", "web", host(8111))), service("s2", "db", ingress(8111)),
			errdefs.IsAlreadyExists, "port 8111/tcp is published by service web",
		},
		"host port conflicts with ingress port": {
			changes(service("s1", "web", ingress(8111))), service("s2", "db", host(8111)),
			errdefs.IsAlreadyExists, "port 8111/tcp is published by service web",
		},
		"port published twice": {
			nil, service("s1", "web", ingress(8111), target(81, ingress(8111))),
			errdefs.IsInvalidArgument, "port 8111/tcp is published twice",
		},
		"port out of range": {
			nil, service("s1", "web", ingress(65536)),
			errdefs.IsInvalidArgument, "port 65536 cannot be published: ports end at 65535",
		},
		"task without an id": {
			nil, task("", "s1"),
			errdefs.IsInvalidArgument, "a task needs an id",
		},
		"address in use": {
			changes(storetest.Ingress(), node("n1"), task("t1", "s1"), task("t2", "s1"), state.AssignTask("t1", "n1", storetest.Attached("10.0.0.2"))),
			state.AssignTask("t2", "n1", storetest.Attached("10.0.0.2")),
			errdefs.IsConflict, "address 10.0.0.2 is in use by task t1",
		},
		"address in use, in another notation": {
			changes(storetest.Ingress(), node("n1"), task("t1", "s1"), task("t2", "s1"), state.AssignTask("t1", "n1", storetest.Attached("fd00::2"))),
			state.AssignTask("t2", "n1", storetest.Attached("fd00:0::0:2")),
			errdefs.IsConflict, "address fd00::2 is in use by task t1",
		},
		"invalid address": {
			changes(storetest.Ingress(), node("n1"), task("t1", "s1")), state.AssignTask("t1", "n1", storetest.Attached("10.0.0.2/24")),
			errdefs.IsInvalidArgument, `task t1: "10.0.0.2/24" is not an IP address`,
		},
		"address in use, in another network": {
			changes(storetest.Ingress(), network("x1", "front"), node("n1"), task("t1", "s1"), task("t2", "s1"),
				state.AssignTask("t1", "n1", storetest.Attached("10.0.0.2"))),
			state.AssignTask("t2", "n1", []*clusterpb.Attachment{{NetworkId: "x1", Addresses: []string{"10.0.0.2"}}}),
			errdefs.IsConflict, "address 10.0.0.2 is in use by task t1",
		},
		"address given twice": {
			changes(storetest.Ingress(), network("x1", "front"), node("n1"), task("t1", "s1")),
			state.AssignTask("t1", "n1", append(storetest.Attached("10.0.0.2"), &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.0.0.2"}})),
			errdefs.IsInvalidArgument, "task t1: address 10.0.0.2 is given twice",
		},
		"task in removed network": {
			changes(node("n1"), task("t1", "s1")), state.AssignTask("t1", "n1", storetest.Attached("10.0.0.2")),
			errdefs.IsConflict, "network ingress of task t1 is gone",
		},
		"node without an id": {
			nil, node(""),
			errdefs.IsInvalidArgument, "a node needs an id",
		},
		"node created twice": {
			changes(node("n1")), node("n1"),
			errdefs.IsAlreadyExists, "node n1 exists already",
		},
		"update removed node": {
			nil, state.DeleteNode("n1", expiry),
			errdefs.IsNotFound, "node n1 is gone",
		},
		"removed node comes back": {
			changes(cluster(), node("n1"), state.DeleteNode("n1", expiry)), node("n1"),
			errdefs.IsFailedPrecondition, "node n1 was removed from the cluster: it can only join anew",
		},
		"stale rollout status": {
			changes(service("s1", "web")),
			state.SetUpdateStatus(&clusterpb.Service{Id: "s1", SpecVersion: 1}, &clusterpb.UpdateStatus{Version: 5}),
			errdefs.IsConflict, "the rollout of service web moved on meanwhile",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := state.NewState()
			if len(tt.before) > 0 {
				s = storetest.Apply(t, s, tt.before...)
			}
			// Commands are atomic: earlier changes in the command must be discarded.
			next, err := storetest.TryAt(s, storetest.Start(), node("before"), tt.change)
			if !tt.is(err) || err.Error() != tt.text {
				t.Errorf("got %q (%v)\nwant %q", err, errdefs.Resolve(err), tt.text)
			}
			if _, ok := next.Node("before"); ok {
				t.Error("part of the rejected command was applied")
			}
			if next.Index != s.Index+1 {
				t.Errorf("index %d after a rejected command at %d", next.Index, s.Index+1)
			}
		})
	}
}

// TestStaleChangesAreSkipped covers stale changes, which are skipped. They must not change the
// state or wake a watcher.
func TestStaleChangesAreSkipped(t *testing.T) {
	running := changes(node("n1"), task("t1", "s1"), state.AssignTask("t1", "n1", nil), observe("t1", lifecycle.Running))
	tests := map[string]struct {
		before []*raftpb.Change
		change *raftpb.Change
	}{
		"task exists":                   {running, task("t1", "s1")},
		"assign a task that is gone":    {changes(node("n1")), state.AssignTask("t1", "n1", nil)},
		"assign twice":                  {running, state.AssignTask("t1", "n1", nil)},
		"assign to a node that is gone": {changes(task("t1", "s1")), state.AssignTask("t1", "n1", nil)},
		"assign a task that should shut down": {
			changes(node("n1"), task("t1", "s1"), state.SetDesired("t1", lifecycle.Shutdown, "")),
			state.AssignTask("t1", "n1", nil),
		},
		"desired state unchanged":         {running, state.SetDesired("t1", lifecycle.Running, "")},
		"desired state lowered":           {running, state.SetDesired("t1", lifecycle.Ready, "")},
		"desired state of a deleted task": {nil, state.SetDesired("t1", lifecycle.Ready, "")},
		"observed state goes backward":    {running, observe("t1", lifecycle.Starting)},
		"observed state unchanged":        {running, observe("t1", lifecycle.Running)},
		"observed after a terminal state": {append(running, observe("t1", lifecycle.Failed)), observe("t1", lifecycle.Orphaned)},
		"observed state unset":            {running, observe("t1", 0)},
		"observed a task that is gone":    {nil, observe("t1", lifecycle.Running)},
		"delete a deleted task":           {nil, state.DeleteTask("t1")},
		"rollout of a service that is gone": {
			nil, state.SetUpdateStatus(&clusterpb.Service{Id: "s1", SpecVersion: 1}, &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_PAUSED}),
		},
		"rollout of another spec version": {
			changes(service("s1", "web")), state.SetUpdateStatus(&clusterpb.Service{Id: "s1", SpecVersion: 9}, &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_PAUSED}),
		},
		"observed a node that is gone": {nil, state.ObserveNode(&raftpb.ObserveNode{Id: "n1", RaftAddr: "x"})},
		"node observation unchanged": {
			changes(state.PutNode(&raftpb.PutNode{Id: "n1", RaftAddr: "x"})),
			state.ObserveNode(&raftpb.ObserveNode{Id: "n1", RaftAddr: "x"}),
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := state.NewState()
			if len(tt.before) > 0 {
				s = storetest.Apply(t, s, tt.before...)
			}
			next, out := s.Apply(s.Index+1, &raftpb.Command{
				ProposedAt: timestamppb.New(s.Time.Add(time.Second)),
				Changes:    changes(tt.change),
			})
			if out.Err != nil || len(out.Touched) != 0 {
				t.Errorf("err %v, touched %v", out.Err, out.Touched)
			}
			if a, b := storetest.Content(t, s), storetest.Content(t, next); a != b {
				t.Errorf("state changed from\n%s\nto\n%s", a, b)
			}
		})
	}
}
