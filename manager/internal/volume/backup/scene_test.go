package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/backups"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/raftstore/state"
)

const day = 24 * time.Hour

// scene is a leader on a fake clock. It also acts as the RepositoryService of all nodes.
type scene struct {
	*testing.T
	nodepb.UnimplementedRepositoryServiceServer
	standalonepb.UnimplementedStorageServiceServer
	store     backups.Store
	scheduler *Scheduler

	mu sync.Mutex
	// stored, broken and checks are keyed by the last element of a repository's path.
	stored map[string][]*nodepb.RepositoryBackup
	broken map[string]bool
	checks map[string][]uint32
	// sharingWriter has the volumes that standalone containers connect.
	sharingWriter []string
	// damaged and unreachable fail only the checks.
	damaged, unreachable bool
	// unreadable has the IDs that a check reports. A listing reads them from its cache.
	unreadable []string
	// unshared hides new backups from the leader.
	unshared                bool
	delay                   time.Duration
	attempts, running, peak int
}

// inScene runs f just after midnight, with a daily schedule that keeps two backups.
func inScene(t *testing.T, f func(*scene)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &scene{T: t, store: leaderStore{controltest.NewStore()}, stored: map[string][]*nodepb.RepositoryBackup{}, broken: map[string]bool{}, checks: map[string][]uint32{}}
		key, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		s.propose(state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Format: format.Newest}), state.PutBackupSpec(&clusterpb.BackupSpec{
			Schedule: "@daily", Destination: t.TempDir(), Recipients: []string{key.Recipient().String()}, Keep: 2, Volumes: true,
		}))
		s.report("m1")
		listener, server, log := bufconn.Listen(1<<12), grpc.NewServer(rpcerror.ServerOptions()...), slog.New(slog.DiscardHandler)
		nodepb.RegisterRepositoryServiceServer(server, s)
		standalonepb.RegisterStorageServiceServer(server, s)
		files := backups.New(backups.Config{Store: s.store, Log: log})
		s.scheduler = New(Config{Store: s.store, Cluster: files, Self: "m1", Log: log, Node: func(_, _ string) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:node", append(rpcerror.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))...)
		}})
		term, resign := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer server.Stop()
		defer resign()
		running.Go(func() { _ = server.Serve(listener) })
		running.Go(func() { _ = files.Lead(term) })
		running.Go(func() { _ = s.scheduler.Lead(term) })
		s.pass(time.Minute)
		f(s)
	})
}

func (s *scene) propose(changes ...*raftpb.Change) {
	s.Helper()
	if err := s.store.Propose(s.Context(), changes...); err != nil {
		s.Fatal(err)
	}
}

func (*scene) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// locked gives a test access to the nodes' fields.
func (s *scene) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// report lets a node report new copies of volumes, each given as NAME or NAME=SCHEDULE. A name with dots is a
// standalone volume. The copies are too old for the extra backup of a new one.
func (s *scene) report(nodeID string, volumes ...string) {
	if _, ok := s.store.State().Node(nodeID); !ok {
		s.propose(state.PutNode(&raftpb.PutNode{Id: nodeID, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}))
	}
	list := new(raftpb.NodeVolumes)
	for _, v := range volumes {
		name, schedule, _ := strings.Cut(v, "=")
		list.Volumes = append(list.Volumes, &clusterpb.NodeVolume{
			Spec:      &clusterpb.VolumeSpec{Name: name, Labels: map[string]string{"muster.backup": cmp.Or(schedule, "daily")}},
			CreatedAt: timestamppb.New(time.Now().Add(-followUpAge)), UsedAt: timestamppb.Now(), Standalone: strings.Contains(name, "."),
		})
	}
	s.propose(state.ObserveNode(&raftpb.ObserveNode{Id: nodeID, Description: &clusterpb.NodeDescription{Hostname: nodeID}, Volumes: list}))
	s.setState(nodeID, clusterpb.NodeStatus_STATE_READY)
}

func (s *scene) setState(nodeID string, to clusterpb.NodeStatus_State) {
	s.propose(state.ObserveNode(&raftpb.ObserveNode{Id: nodeID, Status: &clusterpb.NodeStatus{State: to}}))
}

// deploy creates or updates the service "app".
func (s *scene) deploy(imageName string, volumes ...string) {
	c := &clusterpb.ContainerSpec{Image: imageName}
	for _, name := range volumes {
		c.Mounts = append(c.Mounts, &clusterpb.Mount{Target: "/" + name, Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}}})
	}
	old, _ := s.store.State().Service("app")
	s.propose(state.PutService(&raftpb.PutService{Id: "app", Version: old.GetVersion(), Spec: &clusterpb.ServiceSpec{
		Name: "app", Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 1}},
		Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}},
	}}))
}

// expectStored compares the times of a repository's backups, each as DAY/HOUR.
func (s *scene) expectStored(name, want string) {
	s.Helper()
	s.pass(time.Second)
	var got []string
	s.locked(func() {
		for _, b := range s.stored[name] {
			got = append(got, b.GetAt().AsTime().Format("2/15"))
		}
	})
	if strings.Join(got, " ") != want {
		s.Fatalf("%s has the backups %v, want %s", name, got, want)
	}
}

func (s *scene) expectFindings(want ...string) {
	s.Helper()
	s.pass(time.Second)
	found := Findings(s.store.State(), time.Now())
	if !slices.EqualFunc(found, want, func(f *clusterpb.Finding, code string) bool { return f.GetCode() == code }) {
		s.Fatalf("findings %v, want %v", found, want)
	}
}

// GetLocalVolume reports a container that reads all volumes, besides the writers.
func (s *scene) GetLocalVolume(_ context.Context, r *standalonepb.GetLocalVolumeRequest) (*standalonepb.GetLocalVolumeResponse, error) {
	v := &standalonepb.LocalVolume{Containers: []string{"reader"}, Group: []string{r.GetName()}}
	s.locked(func() {
		if slices.Contains(s.sharingWriter, r.GetName()) {
			v.Group = s.sharingWriter
		}
	})
	return &standalonepb.GetLocalVolumeResponse{Volume: v}, nil
}

func (s *scene) add(repo *nodepb.Repository, name string, b *nodepb.RepositoryBackup) *nodepb.RepositoryResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts++
	key := path.Base(repo.GetPath())
	if s.broken[key] {
		return &nodepb.RepositoryResult{Name: name, Err: "broken"}
	}
	b.Id, b.At = fmt.Sprintf("%064d", s.attempts), timestamppb.Now()
	if !s.unshared && !slices.ContainsFunc(s.stored[key], func(o *nodepb.RepositoryBackup) bool { return o.GetImageDigest() == name }) {
		s.stored[key] = append(s.stored[key], b)
	}
	return &nodepb.RepositoryResult{Name: name, Backup: b}
}

func (s *scene) BackUpVolumes(r *nodepb.BackUpVolumesRequest, out nodepb.RepositoryService_BackUpVolumesServer) (err error) {
	var delay time.Duration
	s.locked(func() {
		s.running++
		s.peak, delay = max(s.peak, s.running), s.delay
	})
	defer s.locked(func() { s.running-- })
	if !wait.Sleep(out.Context(), delay) {
		return out.Context().Err()
	}
	var group []string
	for _, v := range r.GetVolumes() {
		group = append(group, v.GetName())
	}
	for _, v := range r.GetVolumes() {
		err = out.Send(&nodepb.BackUpVolumesResponse{Result: s.add(v.GetRepository(), v.GetName(), &nodepb.RepositoryBackup{Series: v.GetSeries(), Group: group})})
	}
	return err
}

func (s *scene) BackUpImages(r *nodepb.BackUpImagesRequest, out nodepb.RepositoryService_BackUpImagesServer) (err error) {
	for _, i := range r.GetImages() {
		err = out.Send(&nodepb.BackUpImagesResponse{Result: s.add(r.GetRepository(), i.GetDigest(), &nodepb.RepositoryBackup{ImageDigest: i.GetDigest()})})
	}
	return err
}

func (s *scene) ListRepository(_ context.Context, r *nodepb.ListRepositoryRequest) (*nodepb.ListRepositoryResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &nodepb.ListRepositoryResponse{Backups: slices.Clone(s.stored[path.Base(r.GetRepository().GetPath())])}, nil
}

func (s *scene) PruneRepository(_ context.Context, r *nodepb.PruneRepositoryRequest) (*nodepb.PruneRepositoryResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := path.Base(r.GetRepository().GetPath())
	s.stored[key] = slices.DeleteFunc(s.stored[key], func(b *nodepb.RepositoryBackup) bool { return slices.Contains(r.GetBackupIds(), b.GetId()) })
	return &nodepb.PruneRepositoryResponse{}, nil
}

func (s *scene) CheckRepository(_ context.Context, r *nodepb.CheckRepositoryRequest) (*nodepb.CheckRepositoryResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := path.Base(r.GetRepository().GetPath())
	s.checks[key] = append(s.checks[key], r.GetReadPercent())
	switch {
	case s.unreachable:
		return nil, errors.New("HTTP status 503")
	case s.broken[key] || s.damaged:
		return nil, errdefs.ErrDataLoss.WithMessage("broken")
	}
	return &nodepb.CheckRepositoryResponse{}, restic.UnreadableError(s.unreadable)
}

// leaderStore has no raft, whose timers would make weeks on the fake clock slow.
type leaderStore struct{ *controltest.Store }

func (leaderStore) VerifyLeader(context.Context) error { return nil }
