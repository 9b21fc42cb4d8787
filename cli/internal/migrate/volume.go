package migrate

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/cli/internal/volumedata"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// survey summarizes a directory without reading its files.
type survey struct {
	// bytes is the disk usage.
	bytes    int64
	modified time.Time
	// stamp changes with any change to the directory or its files.
	stamp [sha256.Size]byte
}

func (m migration) applyVolume(ctx context.Context, s plan.Step) (plan.Step, error) {
	before, err := surveyDir(ctx, s.Volume.Mountpoint)
	if s.Status != plan.Copy && s.Status != plan.Compare && err != nil {
		s.Detail = join(s.Detail, "size unknown: "+describe(err))
		return s, nil
	}
	if err != nil {
		return s, err
	}
	summary := fmt.Sprintf("%s, modified %s", human.Size(before.bytes), human.Ago(timestamppb.New(before.modified), m.env.Now()))
	if name := s.Target.GetName(); name != "" && name != s.Name {
		summary = "as " + name + "; " + summary
	}
	switch {
	case m.planOnly:
	case s.Status == plan.Copy:
		s.Status, err = plan.Copied, m.copyVolume(ctx, s, before)
	case s.Status == plan.Compare:
		s, err = m.compareVolume(ctx, s)
	}
	s.Detail = join(s.Detail, summary)
	return s, err
}

// copyVolume restores the volume's directory in muster, and then reads the copy back.
func (m migration) copyVolume(ctx context.Context, s plan.Step, before survey) error {
	if m.muster.isManager() { // a restore in a cluster takes the labels and options from the definition
		_, err := catalog.NewVolumes(m.muster.conn).Create(ctx, &controlpb.CreateVolumeRequest{Spec: s.Target})
		if err != nil && !errdefs.IsAlreadyExists(err) {
			return err
		}
	}
	var sent manifest
	err := pipe(ctx, func(ctx context.Context, upload io.Writer) (err error) {
		if sent, err = m.readSource(ctx, s, "copying", upload); err != nil {
			return err
		}
		return m.checkUnchanged(ctx, s, before) // the node discards the data unless this succeeds
	}, func(ctx context.Context, archive io.Reader) error {
		return volumedata.Restore(ctx, m.env, &controlpb.RestoreVolumeRequest{Name: s.Target.GetName(), Node: m.muster.nodeID}, s.Target, archive)
	})
	if err != nil {
		return err
	}
	stored, err := m.readCopy(ctx, s.Target.GetName(), m.muster.nodeID)
	if err != nil {
		return fmt.Errorf("copied, but not verified: %w", err)
	}
	if name, differs := sent.difference(stored); differs {
		return fmt.Errorf(`the copy differs from the source in %s: remove it with "muster volume rm"`, text.Quote(name))
	}
	return nil
}

func (m migration) checkUnchanged(ctx context.Context, s plan.Step, before survey) error {
	now, err := m.docker.workloads(ctx, m.info)
	if err != nil {
		return err
	}
	if writers := plan.Writers(now, *s.Volume); writers != "" {
		return fmt.Errorf("%s started in the meantime, so the copy was discarded", writers)
	}
	after, err := surveyDir(ctx, s.Volume.Mountpoint)
	if err == nil && after.stamp != before.stamp {
		return errors.New("a process changed its files in the meantime, so the copy was discarded")
	}
	return err
}

// compareVolume decides whether the volume that muster already has is a copy of the source.
func (m migration) compareVolume(ctx context.Context, s plan.Step) (plan.Step, error) {
	existing, err := catalog.NewVolumes(m.muster.conn).Get(ctx, s.Target.GetName())
	if err != nil {
		return s, err
	}
	node := m.muster.nodeID
	if !slices.ContainsFunc(existing.GetHolders(), func(h *controlpb.VolumeHolder) bool { return h.GetNodeId() == node }) {
		node = ""
	}
	if isMounted(existing) {
		s.Status, s.Detail = plan.Blocked, plan.InUse
		return s, nil
	}
	stored, err := m.readCopy(ctx, s.Target.GetName(), node)
	if err != nil {
		return s, fmt.Errorf("read the volume that muster already has: %w", err)
	}
	original, err := m.readSource(ctx, s, "comparing", io.Discard)
	if err != nil {
		return s, err
	}
	s.Status = plan.Present
	if name, differs := original.difference(stored); differs {
		s.Status = plan.Blocked
		s.Detail = fmt.Sprintf(`muster's volume differs in %s and may be newer: keep it with --skip or --rename-volume, or delete its data with "muster volume rm"`, text.Quote(name))
	}
	return s, nil
}

// readSource archives the source's directory to w, and returns the archive's manifest.
func (m migration) readSource(ctx context.Context, s plan.Step, verb string, w io.Writer) (manifest, error) {
	return m.manifestOf(ctx, verb+" "+s.Name, func(_ context.Context, out io.Writer) error {
		return archiveDir(io.MultiWriter(w, out), s.Volume.Mountpoint)
	})
}

func (m migration) readCopy(ctx context.Context, name, node string) (manifest, error) {
	return m.manifestOf(ctx, "verifying "+name, func(ctx context.Context, w io.Writer) error {
		return volumedata.Backup(ctx, m.env, &controlpb.BackupVolumeRequest{Name: name, Node: node}, w)
	})
}

// manifestOf returns the manifest of the archive that write produces, and shows the progress.
func (m migration) manifestOf(ctx context.Context, title string, write func(context.Context, io.Writer) error) (files manifest, err error) {
	progress, erase := m.meter(title)
	defer erase()
	err = pipe(ctx, write, func(ctx context.Context, r io.Reader) (err error) {
		files, err = readManifest(ctx, io.TeeReader(r, progress))
		return err
	})
	return files, err
}
