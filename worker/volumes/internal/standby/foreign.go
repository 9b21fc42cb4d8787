package standby

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// asideMark follows the volume's name in the ID of a standby that was set aside. No volume name contains it.
const asideMark = "@"

// foreign reports whether a standby may be from another cluster, so that no order may delete or refresh it. Two
// recoveries from one backup have the same cluster ID, and may have the same epoch. k.mu must be held.
func (k *Keeper) foreign(id string) bool {
	saved, ok := k.rounds[id]
	otherRecovery := saved.Node != k.NodeID && (k.rehearsal || saved.Epoch >= max(k.epoch, 1))
	return strings.Contains(id, asideMark) || ok && !k.claimed[id] && (saved.Cluster != k.ClusterID || otherRecovery)
}

// Rehearse makes all standbys foreign that this node has not received itself. It precedes the orders.
func (k *Keeper) Rehearse() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.rehearsal = true
}

// own returns the last round of a standby, unless the standby is foreign. k.mu must be held.
func (k *Keeper) own(name string) SavedRound {
	if k.foreign(name) {
		return SavedRound{}
	}
	return k.rounds[name]
}

// claim accepts the order for which a standby was made as proof that the standby is this cluster's. k.mu must be held.
func (k *Keeper) claim(v *clusterpb.Volume) {
	name, at := v.GetId(), v.GetStandby().GetCreatedAt()
	saved := k.rounds[name]
	if k.foreign(name) && !k.rehearsal && at != nil && proto.Equal(at, saved.Round.GetOrderedAt()) && (saved.Cluster == "" || saved.Cluster == k.ClusterID) {
		k.claimed[name] = true
		k.wake.Notify()
	}
}

// addUnrecorded gives an entry without a cluster to each complete replica whose entry is lost.
func (k *Keeper) addUnrecorded() {
	dirs, _ := os.ReadDir(k.Dir) // an unreadable directory fails the next round
	rounds := make(map[string]SavedRound)
	for _, d := range dirs {
		if k.Replica(k.Path(d.Name())).HasContent() {
			rounds[d.Name()] = SavedRound{Round: new(clusterpb.StandbyRound)}
		}
	}
	maps.Copy(rounds, k.rounds)
	k.rounds = rounds
}

// setAside renames a foreign standby, so that this cluster's standby can have its name. The replica must be locked.
func (k *Keeper) setAside(name string) error {
	k.mu.Lock()
	saved, foreign := k.rounds[name], k.foreign(name)
	k.mu.Unlock()
	if !foreign {
		return nil
	}
	sum := sha256.Sum256(fmt.Append(nil, saved.Version, saved.Started.UnixNano(), k.NodeID))
	id := fmt.Sprintf("%s%s%x", name, asideMark, sum[:4])
	if k.hasReplica(name) {
		if err := swap.Move(k.Path(name), k.Path(id), 0); err != nil {
			return err
		}
		k.Log.Warn("keeping the standby of another cluster under a new ID", "volume", name, "id", id)
	}
	return k.Save(map[string]SavedRound{id: saved})
}

// A Stored is a complete standby on the disk.
type Stored struct {
	*standalonepb.LocalStandby
	// Version and Size are as in SavedRound.
	Version, Size string
	// Foreign is true if the managers have sent orders, and the standby is not their cluster's.
	Foreign bool
}

// List returns the complete standbys, ordered by ID and without their disk usage.
func (k *Keeper) List() (list []Stored) {
	k.mu.Lock()
	defer k.mu.Unlock()
	groups := make(map[string][]string)
	for _, id := range slices.Sorted(maps.Keys(k.rounds)) {
		if !k.hasReplica(id) {
			continue
		}
		saved := k.rounds[id]
		name, _, _ := strings.Cut(id, asideMark)
		list = append(list, Stored{
			LocalStandby: &standalonepb.LocalStandby{
				Id: id, Volume: name, ClusterId: saved.Cluster, Round: saved.Round, Group: []string{id}, Partial: saved.Partial,
				Ordered: k.orders[id] != nil && !k.foreign(id),
			},
			Version: saved.Version, Size: saved.Size, Foreign: k.confirmed && k.foreign(id),
		})
		groups[saved.Round.GetCaptureId()] = append(groups[saved.Round.GetCaptureId()], id)
	}
	for _, s := range list {
		if capture := s.GetRound().GetCaptureId(); capture != "" {
			s.Group = groups[capture]
		}
	}
	return list
}

// Refresh updates the record and the report after a user has removed replicas.
func (k *Keeper) Refresh() {
	k.wake.Notify()
	k.Changed()
}
