package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/rank"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// maxNamedStacks limits the suggestions in an error.
const maxNamedStacks = 10

// run selects the kind of restore from the options, and from what is left of the target.
func (r *restorer) run(ctx context.Context, target, ref string) error {
	if err := permit.Check(ctx, r.env, access.UseVolume, ""); err != nil {
		return fmt.Errorf("cannot restore %s: %w", target, err)
	}
	switch {
	case r.definitionOnly:
		return r.deployDefinition(ctx, target, ref)
	case r.source != "":
		return r.restoreForeign(ctx, target, ref)
	}
	all, err := client.ListVolumes(ctx, r.volumes)
	if err != nil {
		return err
	}
	r.warnOfAdopted(all, target)
	if r.lostOnly {
		return r.recoverLost(ctx, target, ref)
	}
	return r.restoreLocal(ctx, all, target, ref)
}

func (r *restorer) restoreLocal(ctx context.Context, all []*controlpb.VolumeView, target, ref string) error {
	inv := localInventory(ctx, r.env, all)
	t, err := r.newTransfer(ctx, inv, target, r.isDeployed(ctx, target))
	if err != nil {
		return err
	}
	requested := t.from != t.into || r.redeploy || t.earlier
	selected := selectVolumes(all, target)
	if requested || t.isStack && !slices.ContainsFunc(selected, rank.IsLost) && ref == "" {
		if err := t.prepare(ctx, inv, ref); err != nil {
			return err
		}
	}
	if requested || t.earlier || t.revives {
		return t.run(ctx, ref)
	}
	return r.restore(ctx, selected, target, ref)
}

func (r *restorer) restoreForeign(ctx context.Context, target, ref string) error {
	archive, origin, key, err := r.cluster.Read(ctx, r.env, r.source)
	if err != nil {
		return err
	}
	other, err := readForeignCluster(archive)
	if err != nil {
		return err
	}
	other.origin, other.originKey = origin, key
	t, err := r.newTransfer(ctx, other.inventory, target, other.deployed[target])
	if err != nil {
		return err
	}
	if t.foreign, err = other.access(t.members); err != nil {
		return err
	}
	if err := t.prepare(ctx, other.inventory, ref); err != nil {
		return err
	}
	return t.run(ctx, ref)
}

// newTransfer selects the volumes of a target. Removed ones count only if the stack is gone, or with --removed.
func (r *restorer) newTransfer(ctx context.Context, inv inventory, target string, deployed bool) (*transfer, error) {
	t := &transfer{restorer: r, from: target, into: cmp.Or(r.to, target), members: inv.members(target), earlier: r.removed}
	t.isStack = len(t.members) > 0 && t.members[0].name != target || len(t.members) > 1
	switch {
	case r.to == target && r.source == "":
		return nil, command.Misusef("--to names %s itself: omit it to restore in place", target)
	case r.redeploy && len(t.members) > 0 && !t.isStack:
		return nil, command.Misusef("--redeploy is only for a stack, and %s is a volume", target)
	case !t.isStack:
		return t, nil
	case deployed && !r.removed:
		t.members = slices.DeleteFunc(t.members, sourceVolume.isRemoved)
	case r.source == "" && !deployed:
		t.members = r.withoutAbandoned(ctx, t.members)
		t.revives = r.to == "" && slices.ContainsFunc(t.members, isMissing)
	}
	if t.revives && !r.removed { // the volumes that still exist have newer data than their backups
		t.members = slices.DeleteFunc(t.members, func(v sourceVolume) bool { return !isMissing(v) })
	}
	return t, stack.ValidateName(t.into)
}

// isMissing reports whether a volume was removed, and no restore has brought it back.
func isMissing(v sourceVolume) bool {
	r := v.record.GetRestore()
	return v.isRemoved() || r.GetCreates() && r.GetPhase() == volume.RestoreFailed
}

// prepare rejects an unknown target, and selects the history of a stack that was deployed again.
func (t *transfer) prepare(ctx context.Context, inv inventory, ref string) error {
	if len(t.members) == 0 && t.isStack {
		return fmt.Errorf("stack %s no longer has the volumes that were backed up: add --removed to restore them", t.from)
	}
	if len(t.members) == 0 {
		return inv.notFound(t.from)
	}
	if !t.isStack || t.removedIsSet || t.revives || ref != "" {
		return nil
	}
	return t.chooseHistory(ctx)
}

func (inv inventory) notFound(target string) error {
	stacks := make(map[string]bool)
	for _, v := range inv {
		if v.stack != "" && !v.lastBackup.IsZero() {
			stacks[v.stack] = true
		}
	}
	known := cmp.Or(text.List(slices.Sorted(maps.Keys(stacks)), maxNamedStacks), "none")
	return errdefs.ErrNotFound.WithMessage(fmt.Sprintf("no volume or stack %s has a backup (stacks with backups: %s)", text.Quote(target), known))
}

// isDeployed reports whether a stack has a service. After an error, it assumes so, because that changes the least.
func (r *restorer) isDeployed(ctx context.Context, name string) bool {
	resp, err := r.stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: name})
	return len(resp.GetServices()) > 0 || err != nil && !errdefs.IsNotFound(err)
}
