package volumes

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/writer"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/delta"
	"github.com/muster/muster/worker/volumes/internal/standby"
)

func TestFailoverWaitsForTheContainersOfTheSource(t *testing.T) {
	withUsers(t, func(r *usersRig) {
		c, err := r.run(database + writesData)
		must(r.T, err)
		evictions := 0
		r.store.Users.Evict = func(string) { evictions++ }
		a := NewAgent(r.store, "source", nil, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		go func() { _ = a.Run(ctx) }()
		v := &clusterpb.Volume{
			Id: "data", Spec: &clusterpb.VolumeSpec{Name: "data"},
			Move: &clusterpb.VolumeMove{Id: "m", Failover: true, Source: "source", Target: "target", Phase: volume.Stopping},
		}
		confirmed := func() bool {
			must(r.T, a.Order([]*clusterpb.Volume{v}))
			time.Sleep(time.Second)
			list, err := a.Held()
			must(r.T, err)
			return volume.Transfer(v, &clusterpb.Node{Volumes: list}).GetFinished() == volume.Stopping
		}
		if confirmed() {
			r.Error("the source confirmed the stop while its container ran")
		}
		r.store.Users.ContainerExited(c.GetId())
		if _, err := r.run(database + writesData); err == nil || !confirmed() || evictions != 1 {
			r.Errorf("after the exit: new container: %v; confirmed: %t; %d evictions", err, confirmed(), evictions)
		}
	})
}

func TestFencedCopyStopsResumedWriters(t *testing.T) {
	for _, isFenced := range []bool{false, true} {
		withUsers(t, func(r *usersRig) {
			db, _ := r.run(database + writesData)
			reader, _ := r.run(archiver + readsData)
			r.restartDaemon()
			var evicted []string
			r.store.Users.Evict = func(containerID string) { evicted = append(evicted, containerID) }
			copies := []*clusterpb.VolumeCopy{{Superseded: true, Fenced: isFenced}}
			must(r.T, r.store.Order([]*clusterpb.Volume{{Id: "data", Spec: &clusterpb.VolumeSpec{Name: "data"}, Copies: copies}}))
			r.store.Users.ResumeContainer(db)
			r.store.Users.ResumeContainer(reader)
			if slices.Equal(evicted, []string{db.GetId()}) != isFenced {
				r.Errorf("fenced: %t; evicted %q", isFenced, evicted)
			}
		})
	}
}

// TestFailoverAppliesACommittedRound starts from a crash between the commit of a round and its application.
func TestFailoverAppliesACommittedRound(t *testing.T) {
	s, log := New(t.TempDir()), slog.New(slog.DiscardHandler)
	k, src := NewAgent(s, "target", nil, log).standbys, delta.Source{Dir: t.TempDir(), Index: t.TempDir()}
	must(t, os.WriteFile(filepath.Join(src.Dir, "rows"), []byte("1"), 0o600))
	var changes bytes.Buffer
	must(t, s.sendChanges(t.Context(), &changes, src, "", false))
	version, err := s.replica(k.Path("data")).Receive(t.Context(), &changes)
	must(t, err)
	must(t, k.Save(map[string]standby.SavedRound{"data": {Round: &clusterpb.StandbyRound{CaptureId: "c"}, Version: version}}))

	v := &clusterpb.Volume{Id: "data", Spec: &clusterpb.VolumeSpec{Name: "data"}, Move: &clusterpb.VolumeMove{Failover: true, Phase: volume.Copying}}
	next := &transfer{agent: NewAgent(s, "target", nil, log), volume: v, dir: s.named(".next")}
	must(t, next.work(t.Context()))
	if rows, err := os.ReadFile(filepath.Join(next.dir.data(), "rows")); string(rows) != "1" {
		t.Errorf("the volume has %q, %v", rows, err)
	}
}

// TestWriterOfStandbySourceNeedsLeader restarts the daemon, whose containers then start before it has any orders.
func TestWriterOfStandbySourceNeedsLeader(t *testing.T) {
	withUsers(t, func(r *usersRig) {
		c, err := r.run(database + writesData)
		must(r.T, err)
		restart := func() error { return r.store.Users.AdmitContainer(r.Context(), c, true) }
		v := &clusterpb.Volume{Id: "data", Spec: &clusterpb.VolumeSpec{Name: "data"}, Standby: &clusterpb.VolumeStandby{Source: "a", Target: "b"}}
		must(r.T, r.store.Order([]*clusterpb.Volume{v}))
		r.restartDaemon()
		if err := restart(); !errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), "volume data has a standby") {
			r.Errorf("restart without a leader: %v", err)
		}
		if _, err := r.run(database + writesData); !errdefs.IsFailedPrecondition(err) {
			r.Errorf("new container without a leader: %v", err)
		}
		if reason := r.startTask(database + writesData); !strings.Contains(reason, "volume data has a standby") {
			r.Errorf("a task without a leader waits for %q", reason)
		}
		_, err = r.run(archiver + readsData)
		must(r.T, err)
		r.store.Users.SetLeaderCheck(func() bool { return true })
		must(r.T, restart())

		v.Standby, v.Copies = nil, []*clusterpb.VolumeCopy{{Superseded: true, Fenced: true}}
		must(r.T, r.store.Order([]*clusterpb.Volume{v}))
		r.restartDaemon()
		if err := restart(); !errdefs.IsFailedPrecondition(err) {
			r.Errorf("restart on a fenced copy: %v", err)
		}
		Local{r.store}.Leave()
		must(r.T, restart())
		r.restartDaemon()
		must(r.T, restart())
	})
}

func TestFailoverFencesNoThirdNode(t *testing.T) {
	v := &clusterpb.Volume{
		Standby: &clusterpb.VolumeStandby{Source: "a", Target: "b"},
		Move:    &clusterpb.VolumeMove{Failover: true, Source: "a", Target: "b", Phase: volume.Stopping},
	}
	for node, want := range map[string]bool{"a": true, "b": true, "c": false} {
		if _, got := writer.CopyOf((&Agent{nodeID: node}).ownPart(v)); got != want {
			t.Errorf("node %s: fenced is %t, want %t", node, got, want)
		}
	}
}

func TestStandbyOutlivesTheLossOfAFile(t *testing.T) {
	sent := func(s *Store) error { return os.MkdirAll(s.standbyIndex("data"), 0o700) }
	for name, lose := range map[string]func(s *Store) error{
		"upgrade": func(s *Store) error { return errors.Join(sent(s), os.Remove(filepath.Join(s.dir, copiesFile))) },
		"damage": func(s *Store) error {
			return errors.Join(sent(s), os.WriteFile(filepath.Join(s.dir, copiesFile), []byte("{"), 0o600))
		},
		"worker state": func(*Store) error { return nil },
	} {
		withUsers(t, func(r *usersRig) {
			v := &clusterpb.Volume{Id: "data", Spec: &clusterpb.VolumeSpec{Name: "data"}, Standby: &clusterpb.VolumeStandby{Source: "a", Target: "b"}}
			must(r.T, r.store.Order([]*clusterpb.Volume{v}))
			must(r.T, lose(r.store))
			r.restartDaemon()
			must(r.T, r.store.Order(nil))
			if _, err := r.run(database + writesData); !errdefs.IsFailedPrecondition(err) {
				r.Errorf("%s: start without a leader: %v", name, err)
			}

			r.store.Users.ResumeTasks(nil, template.Node{}, func(string) bool { return false })
			must(r.T, NewAgent(r.store, "a", nil, slog.New(slog.DiscardHandler)).Order(nil)) // the volume has no record anymore
			r.restartDaemon()
			_, err := r.run(database + writesData)
			must(r.T, err)
		})
	}
}
