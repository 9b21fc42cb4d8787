package state

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// objects holds all tables of a State. Each kind of object is listed here and in the two functions
// below, and is described in its own file.
type objects struct {
	cluster   table[*clusterpb.Cluster]
	secrets   table[*clusterpb.ClusterSecrets]
	networks  table[*clusterpb.Network]
	files     table[*clusterpb.File]
	contents  table[*clusterpb.FileContent]
	volumes   table[*clusterpb.Volume]
	nodes     table[*clusterpb.Node]
	services  table[*clusterpb.Service]
	balancers table[*clusterpb.Balancer]
	hosts     table[*clusterpb.Host]
	stacks    table[*clusterpb.Stack]
	tasks     table[*clusterpb.Task]
	users     table[*clusterpb.User]
	requests  table[*raftpb.AppliedRequest]

	documents table[*clusterpb.Document]
}

func newObjects() objects {
	return objects{
		cluster:   newTable(clusterKind()),
		secrets:   newTable(secretsKind()),
		networks:  newTable(networkKind()),
		files:     newTable(fileKind()),
		contents:  newTable(fileContentKind()),
		volumes:   newTable(volumeKind()),
		nodes:     newTable(nodeKind()),
		services:  newTable(serviceKind()),
		balancers: newTable(balancerKind()),
		hosts:     newTable(hostKind()),
		stacks:    newTable(stackKind()),
		tasks:     newTable(taskKind()),
		users:     newTable(userKind()),
		requests:  newTable(requestKind()),

		documents: newTable(documentKind()),
	}
}

// tables lists every table in snapshot order. A table comes after the tables that it refers to.
func (o *objects) tables() []anyTable {
	return []anyTable{&o.cluster, &o.secrets, &o.networks, &o.files, &o.contents, &o.volumes, &o.nodes, &o.services, &o.balancers, &o.hosts, &o.stacks, &o.documents, &o.tasks, &o.users, &o.requests}
}
