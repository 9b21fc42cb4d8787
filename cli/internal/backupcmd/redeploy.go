package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/errtext"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

func (t *transfer) stackRequest() *controlpb.RestoreStackRequest {
	r := t.newest().request
	return &controlpb.RestoreStackRequest{Name: r.GetName(), Backup: r.GetBackup(), Stack: t.into, Foreign: t.foreign}
}

// planDeploy prints the deploy that follows the restore, and reports whether there is one. Unless the user has requested
// it, an obstacle does not keep the data from being restored.
func (t *transfer) planDeploy(ctx context.Context) (bool, error) {
	if !t.redeploy && !t.revives {
		return false, nil
	}
	r := t.stackRequest()
	r.DryRun = true
	resp, err := t.restores.RestoreStack(ctx, r)
	switch {
	case err != nil && t.redeploy:
		return false, fmt.Errorf("cannot deploy stack %s from its backup: %w", t.into, err)
	case err != nil:
		t.env.Warn(command.Printable(fmt.Sprintf("only the data of stack %s is restored: %s", t.into, errtext.Line(err))))
		return false, nil
	}
	verbs := map[string]string{stack.Create.String(): "create", stack.Change.String(): "change", stack.Remove.String(): "remove"}
	fmt.Fprintf(t.env.Out, "Deploy stack %s as it ran on backup %.8s:\n", t.into, r.GetBackup())
	for _, o := range resp.GetPlan().GetObjects() {
		if verb := verbs[o.GetAction().String()]; verb != "" && o.GetObject().GetKind() != stack.Volume {
			fmt.Fprintln(t.env.Out, command.Printable("  "+verb+" "+stack.Word(o.GetObject().GetKind())+" "+o.GetObject().GetName()))
		}
	}
	for _, warning := range resp.GetWarnings() {
		t.env.Warn(command.Printable(warning))
	}
	for _, o := range resp.GetPlan().GetObjects() {
		if len(o.GetDrift()) > 0 {
			t.env.Warn(command.Printable(fmt.Sprintf(`the deploy overwrites the manual changes of %s %s, and "muster stack rollback" does not bring them back`,
				stack.Word(o.GetObject().GetKind()), o.GetObject().GetName())))
		}
	}
	if !t.definitionOnly {
		t.warnOfOtherReleases(ctx, resp.GetPlan())
	}
	return true, nil
}

// warnOfOtherReleases names the running services whose image the deploy changes. Pausing them would not help, because a
// slot keeps its spec until the rollout reaches it.
func (t *transfer) warnOfOtherReleases(ctx context.Context, plan *controlpb.StackPlan) {
	resp, _ := t.stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: t.into}) // a removed stack runs nothing
	isImage := func(f *controlpb.FieldChange) bool { return strings.HasSuffix(f.GetField(), ".image") }
	for _, v := range resp.GetServices() {
		want := v.GetService().GetSpec()
		changesImage := func(o *controlpb.PlannedObject) bool {
			return o.GetObject().GetId() == v.GetService().GetId() && slices.ContainsFunc(o.GetFields(), isImage)
		}
		if want.GetReplicated().GetReplicas() > 0 && slices.ContainsFunc(plan.GetObjects(), changesImage) {
			t.env.Warn(fmt.Sprintf(`service %s runs its current image on the restored data until the deploy replaces it: `+
				`if that release would migrate the data, first run "muster service scale %[1]s=0"`, want.GetName()))
		}
	}
}

// finishStack deploys the stack, or prints what is left to do. It also prints how to undo the creation of volumes.
func (t *transfer) finishStack(ctx context.Context, restored []*controlpb.RestoreView, deploys bool) error {
	if !t.isStack {
		t.printUndo(restored, nil)
		return nil
	}
	r := t.stackRequest()
	r.CompareOnly = !deploys
	wasDeployed := t.isDeployed(ctx, t.into)
	resp, err := t.restores.RestoreStack(ctx, r)
	if err != nil && deploys {
		t.printUndo(restored, nil)
		if ctx.Err() != nil {
			return errors.Join(ctx.Err(), t.remainingDeploy(false))
		}
		return fmt.Errorf(`the data is restored, but stack %s is not deployed: %w; remove the cause, and run "muster stack deploy %[1]s"`, t.into, err)
	}
	var undoDeploy []string
	switch {
	case deploys && !wasDeployed:
		undoDeploy = []string{"muster stack rm " + t.into}
	case deploys && !resp.GetPlan().GetUnchanged():
		undoDeploy = []string{"muster stack rollback " + t.into}
	}
	t.printUndo(restored, undoDeploy)
	if err != nil {
		resp = &controlpb.RestoreStackResponse{Warnings: []string{"it needs the releases and the passwords that ran on the data, which are not known: " + errtext.Line(err)}}
	}
	t.printRemaining(ctx, restored, resp.GetWarnings(), deploys || wasDeployed, err == nil && !deploys)
	if deploys || wasDeployed {
		t.compareOlder(ctx, resp.GetWarnings())
	}
	if !deploys {
		return nil
	}
	return t.awaitStack(ctx, resp.GetPlan())
}

// printRemaining prints the differences between the stack and the one that ran on the data.
func (t *transfer) printRemaining(ctx context.Context, restored []*controlpb.RestoreView, differences []string, deployed, canRedeploy bool) {
	for _, v := range restored {
		if view, err := getVolume(ctx, t.env, v.GetName()); deployed && err == nil && len(view.GetServices()) == 0 {
			differences = append(differences, "no service mounts volume "+v.GetName())
		}
	}
	switch {
	case !deployed:
		fmt.Fprintf(t.env.Err, "The data is restored. Now deploy it with \"muster stack deploy %s\". The stack must match the backup:\n", t.into)
	case len(differences) > 0:
		t.env.Warn(fmt.Sprintf("the data is restored, but stack %s does not match the backup, so a database may reject its password:", t.into))
	default:
		return
	}
	for _, line := range differences {
		fmt.Fprintln(t.env.Err, "  "+command.Printable(line))
	}
	switch {
	case !canRedeploy || t.from != t.into:
	case t.foreign == nil && deployed:
		t.adviseDeploy(t.newest())
	default:
		fmt.Fprintln(t.env.Err, "To get the services and secrets of the backup instead, repeat this command with --redeploy.")
	}
}

// printUndo prints the commands that remove what the restore has created. The nodes keep any data that it has replaced.
func (t *transfer) printUndo(restored []*controlpb.RestoreView, commands []string) {
	var created []string
	for _, v := range restored {
		if v.GetRestore().GetCreates() {
			created = append(created, v.GetName())
		}
	}
	removesStack := slices.Contains(commands, "muster stack rm "+t.into)
	switch {
	case removesStack && !t.keepsVolumes:
		commands = []string{"muster stack rm --volumes " + t.into}
	case len(created) > 0:
		commands = append(commands, "muster volume rm "+strings.Join(created, " "))
	}
	if len(commands) > 0 {
		fmt.Fprintf(t.env.Err, "To undo what was created or deployed, run:\n  %s\n", strings.Join(commands, "\n  "))
	}
}

// awaitStack waits for the services that a deploy has created or changed. Their dependencies include the jobs that matter.
func (t *transfer) awaitStack(ctx context.Context, plan *controlpb.StackPlan) error {
	// The warnings to confirm assume that the data predates the deploy, as for a changed password.
	relevant := slices.DeleteFunc(slices.Clone(plan.GetWarnings()), func(w string) bool { return slices.Contains(plan.GetToConfirm(), w) })
	for _, warning := range compose.Warnings(relevant, plan.GetWarningDetails(), nil) {
		t.env.Warn(command.Printable(warning))
	}
	resp, err := t.stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: t.into})
	if err != nil {
		return err
	}
	var targets []progress.Target
	for _, v := range resp.GetServices() {
		svc := v.GetService()
		isChanged := func(o *controlpb.PlannedObject) bool {
			return o.GetObject().GetId() == svc.GetId() && o.GetAction() != stack.Keep
		}
		if !spec.IsJob(svc.GetSpec()) && slices.ContainsFunc(plan.GetObjects(), isChanged) {
			targets = append(targets, progress.Target{Service: svc, Stack: t.into, Goal: converge.Goal{Version: svc.GetVersion(), Rollout: svc.GetUpdate().GetVersion(), Service: svc}})
		}
	}
	return progress.FollowAll(ctx, t.env, targets, progress.Wait{})
}
