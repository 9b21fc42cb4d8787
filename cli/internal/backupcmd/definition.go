package backupcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

func (o *restoreOptions) checkDefinitionOnly(fs *pflag.FlagSet, args []string) error {
	switch other := firstChanged(fs, "lost", "node", "cancel", "status", "to", "source", "removed", "redeploy"); {
	case !o.definitionOnly:
	case other != "":
		return command.Misusef("--definition-only restores no data: omit --%s", other)
	case len(args) < 2 || isDestination(args[0]):
		return command.Misusef("--definition-only needs a stack, and the ID of a backup of one of its volumes")
	}
	return nil
}

// deployDefinition deploys a stack as it ran on a backup, and leaves its volumes as they are.
func (r *restorer) deployDefinition(ctx context.Context, name, ref string) error {
	all, err := client.ListVolumes(ctx, r.volumes)
	if err != nil {
		return err
	}
	members := slices.DeleteFunc(all, func(v *controlpb.VolumeView) bool { return stack.Of(v.GetVolume().GetSpec()) != name })
	source, b, err := r.findBackup(ctx, name, members, ref)
	if err != nil {
		return err
	}
	r.redeploy = true
	t := &transfer{restorer: r, into: name, keepsVolumes: true}
	t.captures = []capture{{request: &controlpb.StartRestoreRequest{Name: nameOf(source), Backup: b.GetId()}}}
	if _, err := t.planDeploy(ctx); err != nil {
		return err
	}
	if others := withOtherData(members, source, b); len(others) > 0 {
		r.env.Warn(fmt.Sprintf("the data of %s is not from this backup, and may need another release or password", strings.Join(others, ", ")))
	}
	fmt.Fprintln(r.env.Out, "No data is changed. A secret that you have replaced since gets its former value, even if that was revoked.")
	switch {
	case r.dryRun:
		return nil
	case !r.yes && !r.env.Confirmed(ctx, "Deploy?"):
		return errNotConfirmed
	}
	return t.deployOnly(ctx)
}

// findBackup returns the only backup of a stack's volumes whose ID starts with ref.
func (r *restorer) findBackup(
	ctx context.Context, name string, members []*controlpb.VolumeView, ref string,
) (source *controlpb.VolumeView, found *nodepb.RepositoryBackup, _ error) {
	if len(members) == 0 {
		return nil, nil, errdefs.ErrNotFound.WithMessage("no stack " + text.Quote(name) + " has a volume")
	}
	failure := errdefs.ErrNotFound.WithMessage(text.Quote(ref) + " is not among the backups of stack " + name)
	for _, v := range members {
		backups, err := backupprogress.List(ctx, r.env, nameOf(v))
		if err != nil && !errdefs.IsNotFound(err) { // the backup may still belong to another volume
			failure = err
		}
		for _, b := range backups {
			switch {
			case !strings.HasPrefix(b.GetBackup().GetId(), ref):
			case found != nil:
				return nil, nil, command.Misusef("several backups start with %s: specify more of the ID", text.Quote(ref))
			default:
				source, found = v, b.GetBackup()
			}
		}
	}
	if found == nil {
		return nil, nil, failure
	}
	return source, found, nil
}

// withOtherData returns the volumes whose last restore did not use the capture of b, which is a backup of source.
func withOtherData(members []*controlpb.VolumeView, source *controlpb.VolumeView, b *nodepb.RepositoryBackup) (names []string) {
	last := source.GetVolume().GetRestore()
	isRestored := last.GetPhase() == volume.RestoreDone && last.GetBackupId() == b.GetId()
	for _, v := range members {
		if !isRestored || v.GetVolume().GetRestore().GetId() != last.GetId() {
			names = append(names, nameOf(v))
		}
	}
	return names
}

// deployOnly fails if the stack still differs from the definition, because a match is its only purpose.
func (t *transfer) deployOnly(ctx context.Context) error {
	undo := "muster stack rm " + t.into
	if t.isDeployed(ctx, t.into) {
		undo = "muster stack rollback " + t.into
	}
	resp, err := t.restores.RestoreStack(ctx, t.stackRequest())
	if err != nil {
		return err
	}
	if !resp.GetPlan().GetUnchanged() {
		t.printUndo(nil, []string{undo})
	}
	if err := t.awaitStack(ctx, resp.GetPlan()); err != nil {
		return err
	}
	if differences := resp.GetWarnings(); len(differences) > 0 {
		return fmt.Errorf("stack %s still does not match the backup: %s (only an admin can bring back an external secret, and an image must still exist)",
			t.into, command.Printable(strings.Join(differences, "; ")))
	}
	fmt.Fprintf(t.env.Out, "Stack %s matches the backup. Update your files, because the next deploy applies them again.\n", t.into)
	return nil
}

func (t *transfer) adviseDeploy(c capture) {
	fmt.Fprintln(t.env.Err, strings.Join(restorewatch.DeployAdvice(t.into, c.request.GetBackup()), "\n"))
}

// compareOlder warns of the captures that ran with another definition than the newest, whose differences are reported.
func (t *transfer) compareOlder(ctx context.Context, reported []string) {
	if t.from != t.into || t.foreign != nil {
		return
	}
	for _, c := range t.captures {
		if c.request == t.newest().request {
			continue
		}
		compare := &controlpb.RestoreStackRequest{Name: c.request.GetName(), Backup: c.request.GetBackup(), Stack: t.into, CompareOnly: true}
		resp, _ := t.restores.RestoreStack(ctx, compare) // a backup without a definition has no differences
		if differences := resp.GetWarnings(); len(differences) > 0 && !slices.Equal(differences, reported) {
			t.env.Warn(command.Printable(fmt.Sprintf("volume %s has an older backup, which stack %s does not match: %s",
				c.request.GetName(), t.into, strings.Join(differences, "; "))))
			t.adviseDeploy(c)
		}
	}
}
