package milestone

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// maxListed is the number of changes or names that a description lists.
const maxListed = 6

func (c command) ofStack(e *eventspb.Event) *eventspb.Event {
	switch e.GetAction() {
	case event.Remove:
		return summary(e, actionRemove, "removed")
	case event.Create, event.Update, "rollback":
		now, _ := state.Stack(c.after, e.GetId())
		s, r := summary(e, actionDeploy, ""), stack.Present(now)
		if r.GetRollbackTo() != 0 || r.GetCause() == clusterpb.StackRevision_CAUSE_IMAGE_ROLLBACK {
			s.Action = actionRollback
		}
		s.Attributes[Revision] = fmt.Sprint(r.GetNumber())
		return s
	}
	return ofCertificate(e)
}

// describeRevision sets the description of a stack's new revision, and marks the summaries of its services as parts of it.
func (c command) describeRevision(s *eventspb.Event, summaries []*eventspb.Event) {
	now, _ := state.Stack(c.after, s.GetId())
	r, short := stack.Present(now), func(name string) string { return strings.TrimPrefix(name, s.GetName()+"_") }
	var changes, created []string
	for _, part := range summaries {
		if part.GetType() != event.Service || part.GetLabels()[stack.Label] != s.GetName() {
			continue
		}
		part.Attributes[Revision] = s.GetAttributes()[Revision]
		if _, existed := c.before.Service(part.GetId()); existed {
			changes = append(changes, short(part.GetName())+": "+part.GetReason())
		} else {
			created = append(created, short(part.GetName()))
		}
	}
	if len(created) > 0 {
		changes = append(changes, "new: "+text.List(created, maxListed))
	}
	for _, change := range r.GetChanges() {
		if o := change.GetObject(); o.GetKind() != stack.Service && change.GetAction() == stack.Change {
			changes = append(changes, stack.Word(o.GetKind())+" "+short(o.GetName())+" changed")
		}
	}
	if more := len(changes) - maxListed; more > 0 {
		changes = append(changes[:maxListed], fmt.Sprintf("and %d more", more))
	}
	title := fmt.Sprint("revision ", r.GetNumber())
	if to := r.GetRollbackTo(); to != 0 {
		title += fmt.Sprint(", back to ", to)
	}
	s.Reason = because(title, strings.Join(changes, "; "))
}

func ofCertificate(e *eventspb.Event) *eventspb.Event {
	if e.GetAction() != "certificate: issued" { // a failed order is a finding
		return nil
	}
	return observation(e, actionChange, "new certificate for "+e.GetAttributes()["host"])
}

func (c command) ofService(e *eventspb.Event) *eventspb.Event {
	old, _ := c.before.Service(e.GetId())
	now, _ := c.after.Service(e.GetId())
	if source := oneoff.Source(cmp.Or(now, old).GetSpec()); source != "" {
		if e.GetAction() != event.Create {
			return nil
		}
		return summary(e, actionChange, "started as a one-off task of "+source)
	}
	switch e.GetAction() {
	case event.Create:
		return summary(e, actionDeploy, "created with image "+image.Brief(e.GetImage()))
	case event.Remove:
		return summary(e, actionRemove, "removed")
	case event.Update:
		return serviceUpdate(e, old, now)
	case event.Pause:
		return summary(e, actionScale, "paused")
	case event.Unpause:
		return summary(e, actionScale, "unpaused")
	case "blocked":
		return failure(e, actionRollout, because("blocked", e.GetReason()))
	}
	return ofCertificate(e)
}

func serviceUpdate(e *eventspb.Event, old, now *clusterpb.Service) *eventspb.Event {
	changes, scaling := specChanges(e, old, now), transition(e, "replicas")
	all := text.List(slices.DeleteFunc(append(slices.Clip(changes), scaling), func(s string) bool { return s == "" }), maxListed)
	isNewVersion, u := old.GetSpecVersion() != now.GetSpecVersion(), now.GetUpdate()
	switch {
	case isNewVersion && u.GetAutomaticRollback():
		return failure(e, actionRollback, strings.TrimPrefix(all+"; "+u.GetMessage(), "; "))
	case isNewVersion && version.IsRestored(now):
		return summary(e, actionRollback, cmp.Or(all, "no field has changed"))
	case len(changes) > 0:
		return summary(e, actionDeploy, all)
	case old.GetRestarts() != now.GetRestarts():
		return summary(e, actionRestart, strings.TrimSuffix("all tasks, "+scaling, ", "))
	case isNewVersion: // only the digest of a sidecar or an init container has changed
		return summary(e, actionDeploy, "images")
	case scaling != "" && strings.HasPrefix(e.GetBy(), "manager/"):
		return summary(e, actionAutoscale, scaling)
	case scaling != "":
		return summary(e, actionScale, scaling)
	}
	return rolloutStep(e, old.GetUpdate().GetState(), u)
}

// rolloutStep summarizes a new state of a rollout, except its start.
func rolloutStep(e *eventspb.Event, was rollout.State, u *clusterpb.UpdateStatus) *eventspb.Event {
	switch is := u.GetState(); {
	case is == was || rollout.HasNone(is):
	case rollout.IsPaused(is) && rollout.HasFailed(u), rollout.IsOver(is) && rollout.Failed(u) > 0:
		return failure(e, actionRollout, u.GetMessage())
	case rollout.IsPaused(is):
		return summary(e, actionRollout, "paused")
	case rollout.IsOver(is) && rollout.IsRollback(is):
		return observation(e, actionRollout, "rollback completed")
	case rollout.IsOver(is):
		return observation(e, actionRollout, "update completed")
	case rollout.IsPaused(was):
		return summary(e, actionRollout, "resumed")
	case rollout.AwaitsPromotion(is):
		return observation(e, actionRollout, "the canaries wait for promotion")
	case rollout.AwaitsPromotion(was) && u.GetPromoted():
		return summary(e, actionRollout, "canaries promoted")
	}
	return nil
}

// specChanges lists what an update has changed, besides the number of replicas. It includes values only for the image
// and the memory limit, because other fields can contain credentials.
func specChanges(e *eventspb.Event, old, now *clusterpb.Service) (changes []string) {
	was, is, a := old.GetSpec().GetTask(), now.GetSpec().GetTask(), e.GetAttributes()
	if a["image.new"] != "" {
		changes = append(changes, imageChange(a["image.old"], a["image.new"]))
	}
	for path := range strings.FieldsFuncSeq(a["changed"], func(r rune) bool { return r == ',' }) {
		switch field := strings.TrimPrefix(strings.TrimPrefix(path, "task."), "containers."); {
		case path == "replicated.replicas", field == "image" && a["image.new"] != "":
		case path == "labels" && haveSameLabels(old, now):
		case path == "files":
			changes = append(changes, changedFiles(old, now)...)
		case field == "env":
			changes = append(changes, strings.TrimSpace("env "+strings.Join(changedVariables(pod.Main(was), pod.Main(is)), " ")))
		case strings.HasPrefix(path, "task.limits") && was.GetLimits().GetMemoryBytes() != is.GetLimits().GetMemoryBytes():
			changes = append(changes, "memory limit "+memoryLimit(was)+" -> "+memoryLimit(is))
		default:
			changes = append(changes, field)
		}
	}
	return slices.Compact(changes)
}

// imageChange shows digests only if the names are the same.
func imageChange(old, now string) string {
	was, is := image.Brief(old), image.Brief(now)
	if was != is {
		return "image " + was + " -> " + is
	}
	digest := func(pinned string) string {
		_, hex, _ := strings.Cut(pinned, "@sha256:")
		return cmp.Or(fmt.Sprintf("%.12s", hex), "unpinned")
	}
	return "image " + is + " " + digest(old) + " -> " + digest(now)
}

// haveSameLabels ignores the label in which a stack repeats the image.
func haveSameLabels(old, now *clusterpb.Service) bool {
	own := func(svc *clusterpb.Service) map[string]string {
		labels := maps.Clone(svc.GetSpec().GetLabels())
		delete(labels, "com.docker.stack.image")
		return labels
	}
	return maps.Equal(own(old), own(now))
}

func changedFiles(old, now *clusterpb.Service) (names []string) {
	for _, is := range now.GetFiles() {
		isEarlier := func(was *clusterpb.ResolvedFile) bool {
			return was.GetFileId() == is.GetFileId() && was.GetRevision() != is.GetRevision()
		}
		if slices.ContainsFunc(old.GetFiles(), isEarlier) {
			names = append(names, file.Name(is))
		}
	}
	return names
}

// changedVariables returns the first few names of the variables that were added, changed or removed.
func changedVariables(old, now *clusterpb.ContainerSpec) (names []string) {
	counts := make(map[string]int)
	for _, v := range old.GetEnv() {
		counts[v]--
	}
	for _, v := range now.GetEnv() {
		counts[v]++
	}
	for v, count := range counts {
		if name, _, _ := strings.Cut(v, "="); count != 0 {
			names = append(names, name)
		}
	}
	if names = union(names, nil); len(names) > maxListed {
		return append(names[:maxListed], "...")
	}
	return names
}

func memoryLimit(t *clusterpb.TaskSpec) string {
	if limit := t.GetLimits().GetMemoryBytes(); limit > 0 {
		return units.BytesSize(float64(limit))
	}
	return "none"
}
