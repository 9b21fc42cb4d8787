package backupcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/internal/volume/restrict"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// maxSnapshotItem limits one object in the backup of a cluster.
const maxSnapshotItem = 32 << 20

// sourceVolume is a volume whose backups a restore can read.
type sourceVolume struct {
	name, stack string
	// path is the project's path that the volume replaces, such as "data". It is empty for any other volume.
	path string
	// record is nil for a removed volume.
	record *clusterpb.Volume
	// lastBackup is zero if the cluster has recorded no backup of that name.
	lastBackup time.Time
}

func (v sourceVolume) isRemoved() bool { return v.record == nil }

// inventory has the existing and the removed volumes of a cluster, by name.
type inventory map[string]sourceVolume

// addBackup records the last backup of a volume. A removed volume belongs to the stack that its backup names.
func (inv inventory) addBackup(named sourceVolume, at time.Time) {
	v := cmp.Or(inv[named.name], named)
	v.lastBackup = at
	inv[v.name] = v
}

func (inv inventory) addVolume(v *clusterpb.Volume) {
	inv[v.GetSpec().GetName()] = sourceVolume{name: v.GetSpec().GetName(), stack: stack.Of(v.GetSpec()), path: project.PathOf(v.GetSpec()), record: v}
}

// members returns the named volume, or else the volumes of the stack with that name. An existing stack takes precedence
// over a removed volume.
func (inv inventory) members(target string) (members []sourceVolume) {
	for _, name := range slices.Sorted(maps.Keys(inv)) {
		if inv[name].stack == target {
			members = append(members, inv[name])
		}
	}
	if v, named := inv[target]; named && (!v.isRemoved() || len(members) == 0) {
		return []sourceVolume{v}
	}
	return members
}

// localInventory ignores an error in the list of backups, because standbys and snapshots need no destination.
func localInventory(ctx context.Context, env *command.Env, existing []*controlpb.VolumeView) inventory {
	inv := make(inventory)
	for _, v := range existing {
		inv.addVolume(v.GetVolume())
	}
	backups, _ := backupprogress.List(ctx, env, "")
	for _, b := range backups {
		named := sourceVolume{name: b.GetName(), stack: b.GetStack(), path: project.PathOf(b.GetBackup().GetVolumeSpec())}
		inv.addBackup(named, b.GetBackup().GetAt().AsTime())
	}
	return inv
}

// withoutAbandoned omits the removed volumes that had left a stack before its last backup. It needs the record in that
// backup, which earlier releases lack, and scoped users do not receive.
func (r *restorer) withoutAbandoned(ctx context.Context, members []sourceVolume) []sourceVolume {
	if len(members) < 2 || !slices.ContainsFunc(members, sourceVolume.isRemoved) {
		return members
	}
	newest := slices.MaxFunc(members, func(a, b sourceVolume) int { return a.lastBackup.Compare(b.lastBackup) })
	backups, _ := backupprogress.List(ctx, r.env, newest.name) // the restore reports the error
	if len(backups) == 0 {
		return members
	}
	record := backups[len(backups)-1].GetBackup().GetApplication()
	isListed := func(name string) bool {
		_, listed := record[repokey.VolumeEntry+name]
		return listed
	}
	return slices.DeleteFunc(members, func(v sourceVolume) bool { return v.isRemoved() && isListed(newest.name) && !isListed(v.name) })
}

// foreignCluster is the part of another cluster's backup that locates the backups of its volumes.
type foreignCluster struct {
	origin    *clusterpb.BackupSpec
	originKey []byte
	cluster   *clusterpb.Cluster
	secrets   *clusterpb.ClusterSecrets
	sets      map[string]*clusterpb.BackupSet
	inventory inventory
	// deployed has the stacks with a service.
	deployed map[string]bool
	// restricted has the volumes that a restricted service has written to.
	restricted map[string]bool
}

// readForeignCluster decodes a decrypted backup on the client, so that this cluster never gets the other one's secrets.
func readForeignCluster(archive []byte) (*foreignCluster, error) {
	c := &foreignCluster{sets: make(map[string]*clusterpb.BackupSet), inventory: make(inventory), deployed: make(map[string]bool), restricted: make(map[string]bool)}
	_, err := backup.Read(bytes.NewReader(archive), func(m backup.Manifest, snapshot io.Reader) error {
		if err := format.CheckReadable(m.StateFormat); err != nil {
			return err
		}
		return c.readSnapshot(bufio.NewReader(snapshot))
	})
	for name, set := range c.sets {
		if series := set.GetSeries(); len(series) > 0 && !strings.HasPrefix(name, "@") { // "@images" is not a volume
			labels := series[len(series)-1].GetLabels()
			c.inventory.addBackup(sourceVolume{name: name, stack: labels[stack.Label], path: labels[project.Label]}, set.GetCreatedAt().AsTime())
		}
	}
	return c, err
}

func (c *foreignCluster) readSnapshot(from *bufio.Reader) error {
	options := protodelim.UnmarshalOptions{MaxSize: maxSnapshotItem}
	err := options.UnmarshalFrom(from, new(raftpb.SnapshotHeader))
	for item := new(raftpb.SnapshotItem); err == nil && item.GetEnd() == nil; {
		item = new(raftpb.SnapshotItem)
		err = options.UnmarshalFrom(from, item)
		switch kind := item.GetKind().(type) {
		case *raftpb.SnapshotItem_Cluster:
			c.cluster = kind.Cluster
		case *raftpb.SnapshotItem_Secrets:
			c.secrets = kind.Secrets
		case *raftpb.SnapshotItem_Service:
			c.deployed[stack.Of(kind.Service.GetSpec())] = true
			s := kind.Service.GetSpec()
			c.addWriter(&clusterpb.Task{ServiceName: s.GetName(), ServiceLabels: s.GetLabels(), Slot: 1, Spec: s.GetTask()})
		case *raftpb.SnapshotItem_Task:
			c.addWriter(kind.Task)
		case *raftpb.SnapshotItem_VolumeRestriction:
			c.restricted[kind.VolumeRestriction.GetName()] = len(kind.VolumeRestriction.GetWriters()) > 0
		case *raftpb.SnapshotItem_BackupSet:
			c.sets[kind.BackupSet.GetName()] = kind.BackupSet
		case *raftpb.SnapshotItem_Volume:
			if !kind.Volume.GetRemoved() {
				c.inventory.addVolume(kind.Volume)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("read the state in the backup: %w", err)
	}
	return nil
}

// addWriter infers restrictions for a cluster whose state format does not record them.
func (c *foreignCluster) addWriter(t *clusterpb.Task) {
	if feature.VolumeRestrictions.In(c.cluster) || access.TaskPrivilege(t.GetSpec()) == "" {
		return
	}
	for _, name := range spec.WritableVolumes(t, nil) {
		c.restricted[name] = true
	}
}

// backupSet returns the record of a volume's backups. The labels of its series restrict the copies of a restricted volume.
func (c *foreignCluster) backupSet(name string) *clusterpb.BackupSet {
	set := proto.CloneOf(c.sets[name])
	for _, series := range set.GetSeries() {
		if c.restricted[name] {
			series.Labels = maps.Collect(maps.All(series.GetLabels()))
			series.Labels[restrict.AdminLabel] = "true"
		}
	}
	return set
}

// access returns the keys of some volumes' repositories. They open no other repository, and no backup of the cluster.
func (c *foreignCluster) access(members []sourceVolume) (*controlpb.ForeignBackups, error) {
	foreign := &controlpb.ForeignBackups{Recovery: c.cluster.GetRecovery()}
	for _, v := range members {
		if c.sets[v.name] == nil {
			continue
		}
		locations, err := repokey.Locations(c.cluster.GetId(), c.secrets, repokey.VolumeDir(v.name))
		keys, errKeys := repokey.DefinitionKeys(c.secrets, v.name)
		if err := cmp.Or(err, errKeys); err != nil {
			return nil, err
		}
		foreign.Volumes = append(foreign.Volumes, &controlpb.ForeignBackups_Volume{
			Set: c.backupSet(v.name), DefinitionKeys: keys, Repository: &clusterpb.ForeignRepository{Origin: c.origin, OriginKey: c.originKey, Locations: locations},
		})
	}
	return foreign, nil
}
