package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/standby"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// A volume that moves to this node is assembled in incomingDir/MOVE/NAME. The data arrives in passes: a full copy, and
// then the changes since that copy. Changed blocks are applied to a replica in incomingDir/MOVE/replicasDir/NAME. A first
// pass that arrives as an archive is extracted to the subdirectory baseDir. Both baseDir and the volume's content
// directory are created as partialDir, and renamed once they are on disk. A restarted daemon can therefore see which
// passes are done.
const (
	incomingDir = ".incoming"
	replicasDir = ".replicas"
	partialDir  = "partial"
	baseDir     = "base"
)

// transferTries is how many times a phase may fail, over about 20 s, before the failure is reported. Retries are needed
// because the source may receive a phase change later than this node, or its daemon may restart.
const transferTries = 12

// stoppedTries applies instead while a planned failover has stopped tasks that could resume on the source.
const stoppedTries = 4

// transfer is the work that the target node does for one volume in one phase of its move.
type transfer struct {
	agent   *Agent
	volume  *clusterpb.Volume
	members map[string]*clusterpb.Volume // all volumes of the move, by name
	dir     directory
	stop    func() // returns when the work has ended

	mu       sync.Mutex
	status   *clusterpb.VolumeTransfer
	reported time.Time
}

// newTransfer returns the transfer of one of the incoming volumes.
func newTransfer(a *Agent, v *clusterpb.Volume, incoming map[string]*clusterpb.Volume) *transfer {
	moveID, members := v.GetMove().GetId(), maps.Clone(incoming)
	maps.DeleteFunc(members, func(_ string, other *clusterpb.Volume) bool { return other.GetMove().GetId() != moveID })
	return &transfer{
		agent: a, volume: v, members: members, dir: directory(filepath.Join(a.store.dir, incomingDir, moveID, v.GetId())),
		status: &clusterpb.VolumeTransfer{MoveId: moveID}, reported: time.Now(),
	}
}

func (t *transfer) start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	t.stop = func() { cancel(); running.Wait() }
	running.Go(func() { t.run(ctx) })
}

func (t *transfer) report() *clusterpb.VolumeTransfer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return proto.CloneOf(t.status)
}

// run retries until it succeeds or is stopped. Only the leader may abandon a move.
func (t *transfer) run(ctx context.Context) {
	delays := wait.Jittered(100*time.Millisecond, 30*time.Second)
	tries := transferTries
	if m := t.volume.GetMove(); movekind.RulesOf(m).Planned() && volume.Frozen(m) {
		tries = stoppedTries
	}
	for try := 1; ; try++ {
		err := t.work(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil || try >= tries || isDiskFull(err) {
			t.conclude(err)
		}
		if err == nil {
			return
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return
		}
	}
}

func (t *transfer) conclude(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.status.Err = text.Clean(err.Error(), 1<<10)
	} else {
		t.status.Finished, t.status.Err = t.volume.GetMove().GetPhase(), ""
	}
	t.agent.store.changed.Notify()
}

// Write counts the received bytes.
func (t *transfer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.ReceivedBytes += int64(len(p))
	if time.Since(t.reported) >= standby.ProgressPeriod {
		t.reported = time.Now()
		t.agent.store.changed.Notify()
	}
	return len(p), nil
}

// work performs the remaining steps of the phase.
func (t *transfer) work(ctx context.Context) error {
	if movekind.RulesOf(t.volume.GetMove()).Failover {
		return t.failOver(ctx)
	}
	s, name, phase := t.agent.store, t.volume.GetId(), t.volume.GetMove().GetPhase()
	if err := s.discardEmpty(name); err != nil {
		return err
	}
	if exists(string(s.named(name))) {
		if phase == volume.Switching {
			return syncPath(s.dir) // an earlier try installed it
		}
		return fmt.Errorf(`it already has its own volume %s: run "muster volume rm %[1]s" there`, name)
	}
	if err := t.prepare(); err != nil {
		return err
	}
	if err := t.receive(ctx); err != nil || phase < volume.Switching {
		return err
	}
	return s.install(ctx, swap.Request{MoveID: t.volume.GetMove().GetId()}, map[string]directory{name: t.dir})
}

func isDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// receiveArchives performs the passes that are not done yet as tar archives, which contain changed files in full.
func (t *transfer) receiveArchives(ctx context.Context, live bool) error {
	base := filepath.Join(string(t.dir), baseDir)
	if live {
		return t.fetch(ctx, nodepb.FetchVolumeRequest_PASS_BASE, base, "")
	}
	err := t.fetch(ctx, nodepb.FetchVolumeRequest_PASS_DELTA, t.dir.data(), base)
	if err != nil && !errors.Is(err, archive.ErrNoBase) && !isDiskFull(err) {
		return err
	}
	// The delta pass has either succeeded, or failed because the base was incomplete or the disk was full. Remove the
	// base in all three cases. The full pass below is the fallback, and does nothing if the delta pass succeeded.
	if err := os.RemoveAll(base); err != nil {
		return err
	}
	return t.fetch(ctx, nodepb.FetchVolumeRequest_PASS_FULL, t.dir.data(), "")
}

// discardEmpty removes an empty and unused standalone volume without snapshots, so that it does not block a move to this
// node.
func (s *Store) discardEmpty(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if kept, err := readDir(s.captureDir(name, forSnapshot)); err != nil || len(kept) > 0 {
		return err
	}
	if v := s.named(name); v.isStandalone() && v.isEmpty() && !s.isClaimed(name) && len(s.Containers(name)) == 0 {
		return s.discard(v)
	}
	return nil
}

// prepare creates the copy's directory, without content.
func (t *transfer) prepare() error {
	if exists(string(t.dir)) {
		return nil
	}
	return t.stage(t.volume.GetPolicy(), func(next directory) error { return errors.Join(os.Remove(next.data()), syncPath(string(next))) })
}

// stage builds a draft and moves it to t.dir, where it outlives the daemon.
func (t *transfer) stage(usage *clusterpb.VolumePolicy, steps ...func(directory) error) error {
	next, err := t.agent.store.draft(t.volume.GetSpec(), usage, steps...)
	if err != nil {
		return err
	}
	defer os.RemoveAll(string(next))
	if err := os.MkdirAll(filepath.Dir(string(t.dir)), 0o700); err != nil {
		return err
	}
	return swap.Move(string(next), string(t.dir), 0)
}

// fetch receives one pass and extracts it to the directory in the parameter "into", unless that directory
// already exists.
func (t *transfer) fetch(ctx context.Context, pass nodepb.FetchVolumeRequest_Pass, into, base string) error {
	return t.assemble(into, func(dir string) error {
		return t.request(ctx, &nodepb.FetchVolumeRequest{Pass: pass}, func(r io.Reader) error { return archive.Extract(ctx, r, dir, base) })
	})
}

// assemble atomically and durably creates a directory with the content that write produces, unless the directory exists.
func (t *transfer) assemble(into string, write func(dir string) error) error {
	if exists(into) {
		return syncPath(string(t.dir))
	}
	partial := filepath.Join(string(t.dir), partialDir)
	if err := errors.Join(os.RemoveAll(partial), os.Mkdir(partial, 0o700)); err != nil {
		return err
	}
	if err := write(partial); err != nil {
		return err
	}
	if err := t.agent.store.Kernel.Sync(partial); err != nil {
		return err
	}
	return errors.Join(os.Rename(partial, into), syncPath(string(t.dir)))
}

// request adds the volume and the move to r, sends it to the source, and calls read with the response.
func (t *transfer) request(ctx context.Context, r *nodepb.FetchVolumeRequest, read func(io.Reader) error) error {
	m := t.volume.GetMove()
	conn, err := t.agent.dial(m.GetSource(), m.GetSourceAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	r.Name, r.MoveId = t.volume.GetId(), m.GetId()
	stream, err := nodepb.NewVolumeDataServiceClient(conn).FetchVolume(ctx, r)
	if err != nil {
		return err
	}
	return read(io.TeeReader(chunk.Receive(stream.Recv), t))
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}
