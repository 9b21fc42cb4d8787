// Package admit reviews a change by comparing the state before and after it. Every write of a service or volume passes
// it, whether a user or a schedule makes the write. See DESIGN.md.
package admit

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Level is the consequence of an objection.
type Level int

// The levels, in ascending order.
const (
	Note      Level = iota // a warning
	RisksData              // a warning that also stops an unattended change
	Reject                 // an error
)

// Origin is the interface that makes a change. It selects the rules.
type Origin int

// The origins. A rule has a set of them.
const (
	Command    Origin = 1 << iota // a request for one service or volume
	Compose                       // a request for a stack
	Kubernetes                    // a write of the Kubernetes API
	Schedule                      // a change that no user attends
)

// Code identifies a rule.
type Code string

// Subject is the service or volume of an objection. It is zero for an objection to the entire change.
type Subject struct {
	Kind state.Kind
	Name string
}

// Objection is one complaint of a rule.
type Objection struct {
	Code    Code
	Subject Subject
	Level   Level
	// Field is the setting of the subject that causes the objection. It is empty if no single setting does.
	Field warning.Field
	Text  warning.Text

	err error // of a rejection
}

// Service is a service that a change writes. Old is nil if the service is new.
type Service struct{ Old, New *clusterpb.Service }

// Result is the effect of a change, from which the rules derive their objections.
type Result struct {
	Change *raftpb.Change
	// After is nil if the state machine rejects the change. Err is then its error, and no service is listed.
	Before, After *state.State
	Err           error
	// Services are the services that the change writes, and those that get new content of a stack's secret or config.
	Services []Service
	Removed  []*clusterpb.Service
	// Restored has the history's record that a user's rollback restores, by service ID. The handler sets it, because
	// several records can have the restored spec.
	Restored map[string]*clusterpb.SpecRecord

	origin Origin
}

// Review tries a change on a copy of the state. The methods of the result run the rules.
func Review(st *state.State, change *raftpb.Change) Result {
	r := Result{Change: change, Before: st}
	after, err := raftstore.DryRun(st, change)
	if err != nil {
		r.Err = err
		return r
	}
	r.After = after
	for _, id := range affectedServices(st, change) {
		old, _ := st.Service(id)
		switch svc, exists := after.Service(id); {
		case svc == old:
		case exists:
			r.Services = append(r.Services, Service{old, svc})
		default:
			r.Removed = append(r.Removed, old)
		}
	}
	return r
}

// Written returns the result for a service that st already has. old may be nil.
func Written(st *state.State, old, svc *clusterpb.Service) Result {
	return Result{Before: st, After: st, Services: []Service{{old, svc}}}
}

// affectedServices returns the IDs of the services that a change may write or remove.
func affectedServices(st *state.State, c *raftpb.Change) []string {
	ids := []string{c.GetPutService().GetId(), c.GetDeleteService().GetId()}
	for _, put := range c.GetChangeStack().GetServices() {
		ids = append(ids, put.GetId())
	}
	for _, ref := range c.GetChangeStack().GetRetired() {
		ids = append(ids, ref.GetId())
	}
	for _, put := range c.GetChangeStack().GetFiles() {
		for svc := range st.ServicesWith(put.GetId()) {
			ids = append(ids, svc.GetId())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Rejection returns the error of the first rule that rejects the change. The rejections apply to every origin.
func (r Result) Rejection() error {
	if all := r.objections(Command, Reject); len(all) > 0 {
		return all[0].err
	}
	return nil
}

// Warnings returns the texts of [Result.WarningDetails].
func (r Result) Warnings(origin Origin, except ...Code) []string {
	return warning.Texts(r.WarningDetails(origin, except...))
}

// WarningDetails returns the objections that do not reject the change, ordered by subject.
func (r Result) WarningDetails(origin Origin, except ...Code) (warnings []*controlpb.Warning) {
	if r.After == nil {
		return nil
	}
	all := r.objections(origin, RisksData, Note)
	slices.SortStableFunc(all, func(a, b Objection) int {
		return cmp.Or(cmp.Compare(a.Subject.Kind, b.Subject.Kind), cmp.Compare(a.Subject.Name, b.Subject.Name))
	})
	for _, o := range all {
		if !slices.Contains(except, o.Code) {
			warnings = append(warnings, o.asWarning())
		}
	}
	return warnings
}

func (o Objection) asWarning() *controlpb.Warning {
	subject := &clusterpb.ObjectRef{Kind: stack.Service, Name: o.Subject.Name}
	if o.Subject.Kind == state.KindVolume {
		subject.Kind = stack.Volume
	}
	return &controlpb.Warning{Code: string(o.Code), Subject: subject, Field: string(o.Field), Text: o.Text.String(), Parts: o.Text.Parts()}
}

// Unattended admits a change whose warnings nobody would read. It returns FailedPrecondition if a rule rejects the
// change or finds that it risks data, and the state machine's error if the change cannot be applied.
func Unattended(st *state.State, change *raftpb.Change) error {
	r := Review(st, change)
	if r.Err != nil {
		return r.Err
	}
	if all := r.objections(Schedule, Reject, RisksData); len(all) > 0 {
		return errtext.Preconditionf("%s", all[0].Text)
	}
	return nil
}

// objections runs the rules that have one of the levels.
func (r Result) objections(origin Origin, levels ...Level) (all []Objection) {
	r.origin = origin
	for _, entry := range rules() {
		if entry.origins&origin == 0 || !slices.Contains(levels, entry.level) {
			continue
		}
		for _, o := range entry.check(r) {
			o.Code, o.Level = entry.code, entry.level
			o.Field = cmp.Or(o.Field, entry.field)
			all = append(all, o)
		}
	}
	return all
}
