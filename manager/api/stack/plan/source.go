package plan

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// planSource adds the request's source to the next revision. A cluster that is not fully upgraded keeps no source.
func (p *planner) planSource() error {
	if proto.Size(p.request.GetSource()) > stackplan.MaxSource {
		return errtext.Invalidf("the source of stack %s is larger than %d KiB", p.request.GetStack(), stackplan.MaxSource>>10)
	}
	if feature.StackSource.In(p.before.Cluster()) {
		p.next.Source = p.request.GetSource()
	}
	return nil
}

// planInputs adds the request's inputs to the next revision, and warns about the inputs that a deploy omits. A request
// without inputs, such as the dashboard's, keeps those of the current revision.
func (p *planner) planInputs() error {
	previous, next := p.base.GetInputs(), p.request.GetInputs()
	if proto.Size(next) > stackplan.MaxSource {
		return errtext.Invalidf("the list of inputs of stack %s is larger than %d KiB", p.request.GetStack(), stackplan.MaxSource>>10)
	}
	if next != nil && p.restored == nil {
		p.toConfirm = stackplan.Omissions(previous, next)
		p.warnings = append(p.warnings, p.toConfirm...)
	}
	if feature.Releases.In(p.before.Cluster()) {
		p.next.Inputs = cmp.Or(next, previous)
	}
	return nil
}

// withKeptContent returns the declared objects, with the current content in each secret of keep_content.
func (p *planner) withKeptContent() (*clusterpb.ObjectSet, error) {
	set := p.request.GetObjects()
	if len(p.request.GetKeepContent()) == 0 {
		return set, nil
	}
	set = proto.CloneOf(set)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(p.request.GetKeepContent()))) {
		declared := find(set.GetFiles(), fileKey, fileKey(&clusterpb.FileSpec{Kind: file.Secret, Name: name}))
		live, exists := p.before.FileByName(file.Secret, name)
		if declared == nil || !exists || stack.Of(live.GetSpec()) != p.request.GetStack() {
			return nil, errtext.Invalidf("secret %s has no content to keep: specify its content", text.Quote(name))
		}
		declared.Content, _ = p.before.FileContent(live.GetId(), file.Present(live).GetNumber())
	}
	return set, nil
}

// finishUnchanged completes a plan that changes no object. A new source, such as an edited comment, replaces that of the
// current revision, and so do new inputs. A new revision would make the next rollback do nothing. The plan also ends the
// waits for a service that has just left the files, and renews the snapshots of the jobs that have not started.
func (p *planner) finishUnchanged(report *controlpb.StackPlan) *Plan {
	present := stack.Present(p.record)
	report.Revision, report.Unchanged = present.GetNumber(), true
	plan := &Plan{Report: report, After: p.before}
	change := &raftpb.ChangeStack{Name: p.record.GetId(), Version: p.record.GetVersion(), Retired: p.record.GetRetired()}
	if !proto.Equal(p.next.GetSource(), present.GetSource()) {
		change.Source = p.next.GetSource()
	}
	if !proto.Equal(p.next.GetInputs(), present.GetInputs()) {
		change.Inputs = p.next.GetInputs()
	}
	change.Prerequisites, change.Services = p.prerequisitesWithoutOrphans(), p.renewals
	report.SourceOnly = present != nil && (change.GetSource() != nil || change.GetInputs() != nil)
	if report.GetSourceOnly() || len(change.GetPrerequisites()) > 0 || len(p.renewals) > 0 {
		plan.Change = state.ChangeStack(change)
	}
	return plan
}
