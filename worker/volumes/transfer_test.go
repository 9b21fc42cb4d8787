package volumes

import (
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	timestamppb "google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/delta"
)

// unsynced is a kernel whose Sync is a no-op, so it does not wait for other tests' writes.
type unsynced struct{ linux }

func (unsynced) Sync(string) error { return nil }

// fromTarget is a stream whose caller is the node "target".
type fromTarget struct{ grpc.ServerStream }

func (s fromTarget) Context() context.Context {
	return call.NewContext(s.ServerStream.Context(), call.Principal{Kind: call.Worker, NodeID: "target"})
}

// serve starts the server of a store and returns a dial function for it.
func serve(t *testing.T, s nodepb.VolumeDataServiceServer) func(_, _ string) (*grpc.ClientConn, error) {
	t.Helper()
	l := bufconn.Listen(1 << 16)
	server := grpc.NewServer(append(rpcerror.ServerOptions(), grpc.StreamInterceptor(func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
		return h(srv, fromTarget{ss})
	}))...)
	nodepb.RegisterVolumeDataServiceServer(server, s)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return func(_, _ string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:source", append(rpcerror.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))...)
	}
}

// releasedServer rejects the request for changed blocks, as older nodes do.
type releasedServer struct{ Server }

func (s releasedServer) FetchVolume(r *nodepb.FetchVolumeRequest, stream nodepb.VolumeDataService_FetchVolumeServer) error {
	if r.GetChangedBlocks() {
		return rpcerror.ToWire(errdefs.ErrInvalidArgument)
	}
	return s.Server.FetchVolume(r, stream)
}

// startMove returns a function that performs one phase of a move of the volume "data" with new daemons, and returns the
// number of bytes received.
func startMove(t *testing.T, source, target *Store, server nodepb.VolumeDataServiceServer) func(clusterpb.VolumeMove_Phase) int {
	t.Helper()
	dial, started := serve(t, server), timestamppb.Now()
	return func(phase clusterpb.VolumeMove_Phase) int {
		order := []*clusterpb.Volume{{
			Id: "data", Spec: named("data").GetVolume(), Move: &clusterpb.VolumeMove{Id: "m", Target: "target", Phase: phase, StartedAt: started},
		}}
		a := NewAgent(target, "target", dial, slog.New(slog.DiscardHandler))
		must(t, source.Order(order), a.Order(order))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = a.Run(ctx) }()
		synctest.Wait()
		stored, err := a.Held()
		report := volume.Transfer(order[0], &clusterpb.Node{Volumes: stored})
		if err != nil || report.GetFinished() != phase {
			t.Fatalf("%v: %v, %v", phase, stored, err)
		}
		return int(report.GetReceivedBytes())
	}
}

// TestMoveSendsChangedBlocks checks that the downtime covers only the changed blocks of a file that is being written, and
// that holes are never sent.
func TestMoveSendsChangedBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target := New(t.TempDir()), New(t.TempDir())
		source.Kernel, target.Kernel = unsynced{}, unsynced{}
		dir, received := acquireVolume(t, source, "a", 0, named("data")), startMove(t, source, target, Server{Store: source})
		table := make([]byte, 1<<20)
		rand.Read(table)
		write(t, dir, "table", string(table))
		write(t, dir, "sparse", "data")
		must(t, os.Truncate(filepath.Join(dir, "sparse"), 40<<20))
		first := received(volume.Copying)
		rand.Read(table[8<<10 : 16<<10])
		write(t, dir, "table", string(table))
		release(t, source, "a")
		if rest := received(volume.Stopping) + received(volume.Syncing) + received(volume.Switching); first > len(table)+4<<10 || rest > 9<<10 {
			t.Errorf("received %d bytes before the downtime, and %d during it", first, rest)
		}
		var st unix.Stat_t
		at := target.named("data").data()
		must(t, unix.Stat(filepath.Join(at, "sparse"), &st))
		if read(t, at, "table") != string(table) || st.Size != 40<<20 || st.Blocks > 128 || st.Nlink != 1 {
			t.Errorf("the copy differs; the sparse file is %+v", st)
		}
		a := NewAgent(source, "source", nil, slog.New(slog.DiscardHandler))
		must(t, a.Order(nil))
		go func() { _ = a.Run(t.Context()) }()
		synctest.Wait()
		if exists(filepath.Join(source.dir, moveIndexDir, "data")) {
			t.Error("the source keeps the index after the move")
		}
	})
}

// projects is a kernel whose Limit only assigns a project, which XFS supports without quotas.
type projects struct{ unsynced }

func (projects) Limit(dir string, _ int64) error {
	return withFSXattr(dir, func(f *os.File, attr *fsxattr) error {
		attr.project, attr.flags = projectRange, attr.flags|xflagProjInher
		return ioctl(f, iocFSSetXattr, attr)
	})
}

func TestCheckoutJoinsQuota(t *testing.T) {
	s, dir := New(t.TempDir()), t.TempDir()
	s.Kernel = projects{}
	next, err := s.draft(limited("data").GetVolume(), nil)
	if err != nil {
		t.Skip("projects need TMPDIR on XFS:", err)
	}
	write(t, dir, "rows", "1")
	var stream bytes.Buffer
	must(t, s.sendChanges(t.Context(), &stream, delta.Source{Dir: dir, Index: t.TempDir()}, "", false))
	r := s.replica(t.TempDir())
	version, err := r.Receive(t.Context(), &stream)
	must(t, err, r.Commit(version), s.checkout(t.Context(), r, next))
}

// TestTransfer checks that an older node does not send data from the first pass again in the second pass, during which the
// tasks are stopped. This holds even with a new daemon in each phase. If a wrong clock makes a late write look older than the
// move, the transfer falls back to a full pass.
func TestTransfer(t *testing.T) {
	if !stampsMappedWrites(t.TempDir()) {
		t.Skip("two passes need TMPDIR on ext4, XFS or Btrfs")
	}
	now, large := time.Now(), strings.Repeat("x", 1<<18)
	for _, hidden := range []string{"", "written in between"} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(now) + time.Hour) // so all files look older than the move
			source, target := New(t.TempDir()), New(t.TempDir())
			source.Kernel, target.Kernel = unsynced{}, unsynced{}
			dir := acquireVolume(t, source, "a", 0, named("data"))
			received := startMove(t, source, target, releasedServer{Server{Store: source}})
			write(t, dir, "large", large)
			first := received(volume.Copying)
			write(t, dir, "late", hidden)
			release(t, source, "a")
			second, third := received(volume.Syncing), received(volume.Switching)
			if first < len(large) || (second > len(large)) != (hidden != "") || third > 0 {
				t.Errorf("with the change %q the phases took %d, %d and %d bytes", hidden, first, second, third)
			}
			if at := target.named("data").data(); read(t, at, "large") != large || read(t, at, "late") != hidden {
				t.Error("the copy differs")
			}
		})
	}
}

func TestMoveWritesNoIndexToFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target := New(t.TempDir()), New(t.TempDir())
		source.Kernel, target.Kernel, source.DiskReserve = unsynced{}, unsynced{}, 1<<60
		write(t, acquireVolume(t, source, "a", 0, named("data")), "rows", "1")
		received := startMove(t, source, target, Server{Store: source})
		received(volume.Copying)
		if indexes, err := readDir(filepath.Join(source.dir, moveIndexDir, "data")); err != nil || len(indexes) > 0 {
			t.Errorf("the source has the indexes %v, %v", indexes, err)
		}
		release(t, source, "a")
		received(volume.Switching)
		if read(t, target.named("data").data(), "rows") != "1" {
			t.Error("the copy differs")
		}
	})
}
