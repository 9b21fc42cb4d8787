package state

import (
	"iter"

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
	imageTags table[*clusterpb.ImageTag]
	receivers table[*clusterpb.Receiver]
	silences  table[*clusterpb.Silence]

	backupSets   table[*clusterpb.BackupSet]
	restrictions table[*clusterpb.VolumeRestriction]
}

// database is the content of a State or of a command in progress.
type database struct {
	objects
	// loads is derived from the tasks, and keyed by node ID.
	loads tree[Load]
}

// queries are the methods that a State inherits from its objects.
//
// The interface keeps the generic tables out of the exported types. If an exported type contains a generic type, Go
// recompiles every method of the generic type in each importing package. For the tables, that recompilation takes
// seconds per package.
type queries interface {
	File(id string) (*clusterpb.File, bool)
	FileByName(kind clusterpb.FileKind, name string) (*clusterpb.File, bool)
	Files(kind clusterpb.FileKind) iter.Seq[*clusterpb.File]
	FileContent(fileID string, revision uint64) ([]byte, bool)
	ServicesWith(fileID string) iter.Seq[*clusterpb.Service]
	TasksWith(fileID string) iter.Seq[*clusterpb.Task]
	NetworkByName(name string) (*clusterpb.Network, bool)
	ServicesIn(networkName string) iter.Seq[*clusterpb.Service]
	TasksIn(networkID string) iter.Seq[*clusterpb.Task]
	ServiceByName(name string) (*clusterpb.Service, bool)
	GlobalServices() iter.Seq[*clusterpb.Service]
	CheckServiceName(name, id string) error
	AddressUsed(addr string) bool
	Volume(name string) (*clusterpb.Volume, bool)
	Volumes() iter.Seq[*clusterpb.Volume]
	VolumeUsers() map[string][]string
}

// databaseOf returns the content of s. Inlining is disabled, which keeps the compiler from inlining its callers into
// other packages. Those packages would otherwise have to compile the tables too.
//
//go:noinline
func databaseOf(s *State) *database {
	return s.queries.(*database) //nolint:forcetypeassert // the only implementation
}

func objectsOf(s *State) *objects { return &databaseOf(s).objects }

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
		imageTags: newTable(imageTagKind()),
		receivers: newTable(receiverKind()),
		silences:  newTable(silenceKind()),

		backupSets:   newTable(backupSetKind()),
		restrictions: newTable(volumeRestrictionKind()),
	}
}

// tables lists every table in snapshot order. A table comes after the tables that it refers to.
func (o *objects) tables() []anyTable {
	return []anyTable{
		&o.cluster, &o.secrets, &o.networks, &o.files, &o.contents, &o.volumes, &o.nodes, &o.imageTags, &o.services,
		&o.balancers, &o.hosts, &o.stacks, &o.documents, &o.tasks, &o.users, &o.receivers, &o.backupSets,
		&o.restrictions, &o.silences, &o.requests,
	}
}
