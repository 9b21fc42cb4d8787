package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// recreatedFor is how long a new volume may be the empty successor of a removed one.
const recreatedFor = 7 * 24 * time.Hour

// transfer restores backups to volumes that do not continue their history: those of a removed stack, of another stack, or
// of another cluster. Snapshots and standbys do not apply there, so the leader ranks the copies.
type transfer struct {
	*restorer

	// from is the stack or the volume that was backed up, and into is the one that gets the data.
	from, into string
	isStack    bool
	members    []sourceVolume
	foreign    *controlpb.ForeignBackups
	// earlier selects the backups from before each volume was created again.
	earlier bool
	// revives is true if the stack was removed with its volumes, and is to run again.
	revives bool
	// keepsVolumes is true if the target has volumes besides those that the restore creates.
	keepsVolumes bool

	captures []capture
}

// capture is the planned restore of the volumes that were backed up at one instant.
type capture struct {
	request *controlpb.StartRestoreRequest
	volumes []*controlpb.RestoreView
	undo    *undo.Guide
}

func (t *transfer) request(v sourceVolume, ref string) *controlpb.StartRestoreRequest {
	r := &controlpb.StartRestoreRequest{Name: v.name, Backup: ref, Node: t.node, Foreign: t.foreign, DryRun: true}
	if t.earlier && ref == "" {
		r.Before = v.record.GetCreatedAt()
	}
	if !t.isStack && t.from == t.into && t.foreign == nil { // in place, with its group
		return r
	}
	r.Targets = make(map[string]string)
	for _, member := range t.members {
		r.Targets[member.name] = t.targetOf(member)
	}
	if t.isStack {
		r.TargetStack = t.into
	}
	return r
}

// recreated returns a young volume that has the name of a removed one with backups, and has not been restored.
func (t *transfer) recreated(ctx context.Context) (sourceVolume, bool) {
	for _, v := range t.members {
		created := v.record.GetCreatedAt()
		if created == nil || t.env.Now().Sub(created.AsTime()) > recreatedFor || v.lastBackup.IsZero() || v.record.GetRestore().GetPhase() == volume.RestoreDone {
			continue
		}
		probe := t.request(v, "")
		probe.Before = created
		if _, err := t.restores.StartRestore(ctx, probe); err == nil { // the plan reports any other error
			return v, true
		}
	}
	return sourceVolume{}, false
}

// chooseHistory decides between the backups of a stack that was deployed again, and those from before its removal. A new
// database is about as large as a small old one, so the ranking cannot tell them apart.
func (t *transfer) chooseHistory(ctx context.Context) error {
	v, isRecreated := t.recreated(ctx)
	if !isRecreated {
		return nil
	}
	created := v.record.GetCreatedAt().AsTime()
	situation := fmt.Sprintf("volume %s was removed, and created again at %s", v.name, created.Format(time.RFC3339))
	switch hasOwnBackup := t.foreign != nil || v.lastBackup.After(created); {
	case !hasOwnBackup:
		t.earlier = true
	case t.yes || t.dryRun || !t.env.AtTerminal():
		return fmt.Errorf("%s: add --removed for the data from before the removal, or --removed=false for the data of the new volumes", situation)
	default:
		t.earlier = t.env.Confirmed(ctx, command.Printable("The "+situation+". Use the backups from before the removal?"))
	}
	return nil
}

// run plans all restores before it starts the first. refs is a list of backups, separated by commas.
func (t *transfer) run(ctx context.Context, refs string) error {
	for ref := range strings.FieldsFuncSeq(refs, func(c rune) bool { return c == ',' }) {
		if err := t.planNamed(ctx, ref); err != nil {
			return err
		}
	}
	for _, v := range t.members {
		if t.covers(v.name) {
			continue
		}
		switch err := t.plan(ctx, t.request(v, "")); {
		case errdefs.IsNotFound(err) && t.isStack && t.lacksBackup(v):
			t.env.Warn(command.Printable(fmt.Sprintf("volume %s has no backup to restore, and is left out", v.name)))
		case err != nil:
			return fmt.Errorf("cannot restore %s: %w", v.name, err)
		}
	}
	if len(t.captures) == 0 {
		return fmt.Errorf("cannot restore %s: none of its volumes has a backup", t.from)
	}
	deploys, err := t.planDeploy(ctx)
	switch {
	case err != nil:
		return err
	case t.dryRun:
		return nil
	case !t.yes && !t.env.Confirmed(ctx, "Restore?"):
		return errNotConfirmed
	}
	return t.execute(ctx, deploys)
}

// lacksBackup reports whether a volume is expected to have no backup. A recorded backup that is missing is an error.
func (t *transfer) lacksBackup(v sourceVolume) bool {
	return v.lastBackup.IsZero() || t.earlier && !v.isRemoved()
}

func (t *transfer) covers(source string) bool {
	return slices.ContainsFunc(t.captures, func(c capture) bool {
		return slices.ContainsFunc(c.volumes, func(v *controlpb.RestoreView) bool { return v.GetRestore().GetSource() == source })
	})
}

// planNamed plans the restore of a backup that the user has named. It may belong to any volume of the stack.
func (t *transfer) planNamed(ctx context.Context, ref string) error {
	found := false
	for _, v := range t.members {
		if t.covers(v.name) {
			continue
		}
		err := t.plan(ctx, t.request(v, ref))
		if err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("cannot restore %s: %w", v.name, err)
		}
		found = found || err == nil
	}
	if !found {
		return fmt.Errorf("%s is not among the backups of %s, or its volume is named twice: %w", text.Quote(ref), t.from, errdefs.ErrNotFound)
	}
	return nil
}

// plan adds the capture that the leader selects, and restricts its request to the backup and the node that it prints.
func (t *transfer) plan(ctx context.Context, r *controlpb.StartRestoreRequest) error {
	preview, err := t.restores.StartRestore(ctx, r)
	if len(preview.GetCandidates()) > 0 {
		preview, err = t.chooseBackup(ctx, r, preview.GetCandidates())
	}
	if text.IsUnknownField(err) {
		return errors.New("the managers run an older version of muster: upgrade them")
	} else if err != nil {
		return err
	}
	c := capture{request: proto.CloneOf(r), volumes: preview.GetVolumes(), undo: undo.ForBackup(ctx, t.env, preview.GetVolumes())}
	c.request.DryRun, c.request.Force = false, true
	for _, v := range c.volumes {
		planned := v.GetRestore()
		if t.covers(planned.GetSource()) {
			return fmt.Errorf("the backups of %s and %s overlap: name a backup that has both", r.GetName(), planned.GetSource())
		}
		if planned.GetSource() == r.GetName() {
			c.request.Backup, c.request.Node = planned.GetBackupId(), planned.GetNodeId()
		}
		fmt.Fprintln(t.env.Out, command.Printable(describeRestore(v, t.env.Now())))
	}
	for _, loss := range preview.GetLosses() {
		t.env.Warn(command.Printable(loss))
	}
	c.undo.Warn()
	t.captures = append(t.captures, c)
	return nil
}

func describeRestore(v *controlpb.RestoreView, now time.Time) string {
	r, verb := v.GetRestore(), "Replace"
	if r.GetCreates() {
		verb = "Create"
	}
	return fmt.Sprintf("%s volume %s on node %s with backup %.8s of %s, from %s (%s).", verb, v.GetName(), v.GetHostname(),
		r.GetBackupId(), r.GetSource(), r.GetCapturedAt().AsTime().Format(time.RFC3339), human.Ago(r.GetCapturedAt(), now))
}

// chooseBackup prompts for one of the candidates, and returns the dry run of that choice.
func (t *transfer) chooseBackup(
	ctx context.Context, r *controlpb.StartRestoreRequest, candidates []*controlpb.StartRestoreResponse_Candidate,
) (*controlpb.StartRestoreResponse, error) {
	if t.yes || t.dryRun || !t.env.AtTerminal() {
		var options []string
		for _, c := range candidates {
			options = append(options, c.GetText())
		}
		return nil, fmt.Errorf("the newest backup is doubtful, so add the ID of one as the last argument (separate several with commas): %s", strings.Join(options, "; or "))
	}
	if _, err := restorewatch.Choose(ctx, t.env, t.restores, r); err != nil {
		return nil, err
	}
	return t.restores.StartRestore(ctx, r)
}

// execute deploys only after the last volume, so that no service starts on an empty one.
func (t *transfer) execute(ctx context.Context, deploys bool) error {
	existing, err := client.ListVolumes(ctx, t.volumes)
	if err != nil {
		return err
	}
	t.keepsVolumes = len(volumesOf(existing, t.into)) > 0
	var ops []*operation
	for _, c := range t.captures {
		ops = append(ops, t.operationOf(c, deploys))
	}
	err = t.runAll(ctx, ops)
	var restored []*controlpb.RestoreView
	for i, c := range t.captures {
		if ops[i].started {
			restored = append(restored, c.volumes...)
		}
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		t.printUndo(restored, nil)
		if deploys {
			err = errors.Join(err, t.remainingDeploy(hasFailed(ops)))
		}
		return err
	}
	err = t.finishStack(ctx, restored, deploys)
	for _, v := range restored {
		volumewatch.AwaitServices(ctx, t.env, v.GetName())
	}
	return err
}

// newest returns the capture whose definition of the stack applies.
func (t *transfer) newest() capture {
	at := func(c capture) time.Time { return c.volumes[0].GetRestore().GetCapturedAt().AsTime() }
	return slices.MaxFunc(t.captures, func(a, b capture) int { return at(a).Compare(at(b)) })
}

func (t *transfer) operationOf(c capture, deploys bool) *operation {
	op := &operation{undo: c.undo, retry: t.repetition(deploys)}
	op.start = func(ctx context.Context) (ticket, error) {
		started, err := t.restores.StartRestore(ctx, c.request)
		return ticketOf(started), err
	}
	for _, v := range c.volumes {
		op.volumes = append(op.volumes, v.GetName())
	}
	return op
}

// repetition tells the user how to restore the same backups again. It has the options that the first attempt has implied,
// because the volumes that it has created change the meaning of the command.
func (t *transfer) repetition(deploys bool) string {
	var options, backups []string
	if t.into != t.from {
		options = append(options, "--to", t.into)
	}
	if t.node != "" {
		options = append(options, "--node", t.node)
	}
	if t.earlier || t.revives {
		options = append(options, "--removed")
	}
	if deploys {
		options = append(options, "--redeploy")
	}
	for _, c := range t.captures {
		backups = append(backups, fmt.Sprintf("%.8s", c.request.GetBackup()))
	}
	if t.foreign != nil { // the options that open the source are not known here
		return "repeat this command"
	}
	return fmt.Sprintf(`run "muster backup restore %s"`, strings.Join(append(options, t.from, strings.Join(backups, ",")), " "))
}

// remainingDeploy returns an error with the commands that deploy the stack after an unfinished restore.
func (t *transfer) remainingDeploy(restoresAgain bool) error {
	remedy := fmt.Sprintf(`run "muster backup restore --definition-only %s %.8s"`, t.into, t.stackRequest().GetBackup())
	if restoresAgain || t.foreign != nil {
		remedy = t.repetition(true)
	}
	return fmt.Errorf(`stack %s is not deployed from its backup: wait for the data with "muster backup restore --status", and then %s`, t.into, remedy)
}
