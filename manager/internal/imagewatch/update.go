package imagewatch

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// apply starts the update of a scheduled run, if one is due. If the update cannot start, it records the error.
func (w *Watcher) apply(ctx context.Context, svc *clusterpb.Service, v visit, now time.Time) error {
	images := dueImages(w.cfg.Store.State(), svc, now)
	if len(images) == 0 {
		return nil
	}
	err := w.start(ctx, images, v)
	if err == nil || errdefs.IsConflict(err) || ctx.Err() != nil {
		return err
	}
	w.cfg.Log.WarnContext(ctx, "cannot start an image update", "service", svc.GetSpec().GetName(), "err", err)
	checks := proto.CloneOf(svc).GetImageChecks()
	for _, check := range checks {
		isDue := slices.ContainsFunc(images, func(i imageupdate.Image) bool { return i.Name == check.GetImage() })
		if isDue && check.GetApplyErr() == "" {
			check.ApplyErr = errorText(err)
		}
	}
	return w.record(ctx, svc, checks)
}

// start writes the update of a scheduled run.
func (w *Watcher) start(ctx context.Context, images []imageupdate.Image, v visit) error {
	put, err := w.updateOf(ctx, images, v)
	if err != nil {
		return err
	}
	st := w.cfg.Store.State()
	change, err := release.Update(st, put, release.Schedule)
	if err != nil {
		return err
	}
	if err := admit.Unattended(st, change); err != nil {
		return err
	}
	return w.propose(ctx, change)
}

// Update implements [service.ImageUpdater].
func (w *Watcher) Update(ctx context.Context, st *state.State, svc *clusterpb.Service, retry bool) (*raftpb.PutService, error) {
	name := svc.GetSpec().GetName()
	if svc.GetSpec().GetImageUpdates() == nil {
		return nil, errtext.Preconditionf(`service %s has no image updates: run "muster service update --image-updates notify %[1]s"`, name)
	}
	if err := checkReady(st, svc); err != nil {
		return nil, err
	}
	v := visit{due: time.Now()}
	checked, err := w.check(ctx, st, svc, v, v.due)
	if err != nil {
		return nil, err
	}
	put, err := w.requestedUpdate(ctx, checked, v, retry)
	if put != nil { // recording the checks would conflict with it
		return put, err
	}
	if err := w.record(ctx, svc, checked.GetImageChecks()); err != nil {
		w.cfg.Log.WarnContext(ctx, "cannot record an image check", "service", name, "err", err)
	}
	return nil, err
}

// requestedUpdate returns the update of a service that was just checked, or nil if its images are up to date.
func (w *Watcher) requestedUpdate(ctx context.Context, checked *clusterpb.Service, v visit, retry bool) (*raftpb.PutService, error) {
	name := checked.GetSpec().GetName()
	var outdated []imageupdate.Image
	var obstacle error
	images := imageupdate.Of(checked)
	for _, i := range images {
		switch status := i.Status(); {
		case status == imageupdate.Outdated, status == imageupdate.RolledBack && retry:
			outdated = append(outdated, i)
		case status == imageupdate.RolledBack:
			obstacle = errtext.Preconditionf("service %s was rolled back from the latest version of %s: push a fix, or use --retry", name, i.Tag())
		case status == imageupdate.Incomplete:
			obstacle = errtext.Preconditionf("image %s: %s", i.Tag(), i.Describe(v.due))
		case status == imageupdate.Unchecked:
			obstacle = errtext.Preconditionf(`the running version of %s is unknown, because no task serves: see "muster service why %s"`, i.Tag(), name)
		case status == imageupdate.Failing, !slices.ContainsFunc(images, imageupdate.Image.IsFollowed):
			return nil, errtext.Preconditionf("image %s: %s", i.Tag(), i.Describe(v.due))
		}
	}
	if len(outdated) == 0 {
		return nil, obstacle
	}
	return w.updateOf(ctx, outdated, v)
}

// updateOf returns the change that moves images of one service to their latest digests.
func (w *Watcher) updateOf(ctx context.Context, images []imageupdate.Image, v visit) (*raftpb.PutService, error) {
	moves := make(map[string]release.Move)
	for _, i := range images {
		details, err := w.detailsOf(ctx, i, v)
		if err != nil {
			return nil, err
		}
		moves[release.TagOf(i)] = release.Move{From: i.Running(), To: details}
	}
	return release.Put(images[0].Service, moves), nil
}

// detailsOf returns the platforms and volumes of an image's latest digest.
func (w *Watcher) detailsOf(ctx context.Context, i imageupdate.Image, v visit) (*clusterpb.ResolvedImage, error) {
	q := queryFor(i)
	q.details = true
	r, err := w.registries.get(ctx, i, q, v)
	switch {
	case err != nil:
		return nil, err
	case r.err != nil:
		return nil, errtext.Preconditionf("cannot read the new version of %s: %v", i.Tag(), r.err)
	case r.digest != i.Check.GetLatest():
		return nil, errtext.Preconditionf("the tag of %s has moved again during the update", i.Tag())
	}
	return r.details, nil
}
