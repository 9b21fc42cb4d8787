package volumes

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/delta"
)

// While the tasks run, a pass that took longer than longPass is followed by another one, up to maxLivePasses. Each pass
// leaves fewer changes for the downtime.
const (
	longPass      = 10 * time.Second
	maxLivePasses = 3
)

// receive brings the copy to the state that the phase requires. It falls back to archives if the source runs an older
// release, or if a disk has no space for the index or the journal.
func (t *transfer) receive(ctx context.Context) error {
	r := t.agent.store.replica(filepath.Join(filepath.Dir(string(t.dir)), replicasDir, t.volume.GetId()))
	r.CheckSpace = nil // a move may use the disk's reserve
	live := t.volume.GetMove().GetPhase() < volume.Syncing
	if !exists(filepath.Join(string(t.dir), baseDir)) && !exists(t.dir.data()) {
		step := t.receiveFinalChanges
		if live {
			step = t.receiveLiveChanges
		}
		err := step(ctx, r)
		fallBack := errors.Is(err, delta.ErrFormat) || errdefs.IsResourceExhausted(err) || isDiskFull(err)
		if !fallBack && (err != nil || live) {
			return err
		}
	}
	if err := os.RemoveAll(r.Dir); err != nil {
		return err
	}
	return t.receiveArchives(ctx, live) // only syncs the directory if the copy is complete
}

func (t *transfer) receiveLiveChanges(ctx context.Context, r delta.Replica) error {
	if t.volume.GetMove().GetPhase() != volume.Copying {
		return nil
	}
	for range maxLivePasses {
		started := time.Now()
		if err := t.receiveRound(ctx, r, nodepb.FetchVolumeRequest_PASS_BASE); err != nil || time.Since(started) < longPass {
			return err
		}
	}
	return nil
}

func (t *transfer) receiveFinalChanges(ctx context.Context, r delta.Replica) error {
	if err := t.receiveRound(ctx, r, nodepb.FetchVolumeRequest_PASS_DELTA); err != nil {
		return err
	}
	return t.assemble(t.dir.data(), func(dir string) error { return r.Checkout(ctx, dir, joinQuota(dir)) })
}

func (t *transfer) receiveRound(ctx context.Context, r delta.Replica, pass nodepb.FetchVolumeRequest_Pass) error {
	base, err := r.Base()
	if err != nil {
		return err
	}
	return t.request(ctx, &nodepb.FetchVolumeRequest{Pass: pass, ChangedBlocks: true, BaseVersion: base}, func(stream io.Reader) error {
		version, err := r.Receive(ctx, stream)
		if err != nil {
			return err
		}
		return r.Commit(version)
	})
}
