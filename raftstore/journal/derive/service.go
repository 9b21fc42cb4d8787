package derive

import (
	"cmp"

	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

func serviceSubject(svc *clusterpb.Service) subject {
	s := svc.GetSpec()
	return subject{kind: event.Service, id: svc.GetId(), name: s.GetName(), labels: s.GetLabels(), image: pod.Main(s.GetTask()).GetImage()}
}

func serviceEvents(d *diff, old, now *clusterpb.Service) {
	s := serviceSubject(cmp.Or(now, old))
	switch {
	case now == nil:
		d.add(s, event.Remove, "", nil)
		return
	case old == nil:
		d.add(s, event.Create, "", attributes{"mode": spec.Mode(now.GetSpec())})
	default:
		a := specChanges(old, now)
		was, is := rollout.DockerName(old.GetUpdate().GetState()), rollout.DockerName(now.GetUpdate().GetState())
		a.compare("updatestate", was, is)
		reason := ""
		if was != is {
			reason = now.GetUpdate().GetMessage()
		}
		d.update(s, reason, a)
	}
	if now.GetPausedToZero() && !old.GetPausedToZero() {
		d.add(s, "pause", "", nil)
	} else if !now.GetPausedToZero() && old.GetPausedToZero() {
		d.add(s, "unpause", "", nil)
	}
	if reason := now.GetUpdate().GetBlocked(); reason != "" && reason != old.GetUpdate().GetBlocked() {
		d.add(s, "blocked", reason, nil)
	}
	autoscaleEvents(d, s, old, now)
	rebalanceEvents(d, s, old, now)
	runEvents(d, s, old.GetJob(), now.GetJob())
}

func specChanges(old, now *clusterpb.Service) attributes {
	was, is := old.GetSpec(), now.GetSpec()
	a := attributes{}
	a.compare("image", pod.Image(was.GetTask(), old.GetImages()), pod.Image(is.GetTask(), now.GetImages()))
	a.compare("replicas", number(spec.Replicas(was)), number(spec.Replicas(is)))
	a.compare("restarts", number(old.GetRestarts()), number(now.GetRestarts()))
	changed := fields(was, is)
	if !file.Same(old.GetFiles(), now.GetFiles()) {
		changed = append(changed, "files")
	}
	a.changed(changed)
	return a
}

func autoscaleEvents(d *diff, s subject, old, now *clusterpb.Service) {
	was, is := autoscale.Policy(old), autoscale.Policy(now)
	if was != nil && is == nil {
		d.add(s, "autoscale: off", "", nil)
	} else if changed := fields(was, is); len(changed) > 0 {
		a := attributes{"policy": autoscale.Summary(is)}
		a.changed(changed)
		d.add(s, "autoscale: set", "", a)
	}
	a := attributes{}
	a.compare("replicas", number(spec.Replicas(old.GetSpec())), number(spec.Replicas(now.GetSpec())))
	if decisions := now.GetAutoscale().GetDecisions(); len(a) > 0 && len(decisions) > 0 {
		d.add(s, "autoscale", decisions[len(decisions)-1].GetReason(), a)
	}
}

func rebalanceEvents(d *diff, s subject, old, now *clusterpb.Service) {
	r := now.GetRebalance()
	switch was, is := rollout.IsRebalancing(old), rollout.IsRebalancing(now); {
	case r.GetRestart() != "":
		if t := latest(d, r.GetRestart(), (*state.State).Task); t != nil && is && !was {
			d.add(taskSubject(d, t), event.Restart, "", nil)
		} else if t != nil && was && r.GetErr() != "" {
			d.add(taskSubject(d, t), "restart: failed", r.GetErr(), nil)
		}
	case is && !was:
		d.add(s, "rebalance: started", "", attributes{"planned": number(r.GetPlanned())})
	case was && !is:
		d.add(s, "rebalance: ended", r.GetErr(), attributes{"moved": number(r.GetMoved())})
	}
}

func runEvents(d *diff, s subject, old, now *clusterpb.JobStatus) {
	if old.GetVersion() == now.GetVersion() {
		return
	}
	step := func(r *clusterpb.JobRun) string { return number(r.GetNumber()) + r.GetState().String() }
	for _, r := range missing(job.All(now), job.All(old), step) {
		d.add(s, "run: "+enumName(r.GetState()), job.TimeoutMessage(r), attributes{"run": number(r.GetNumber()), "trigger": enumName(r.GetTrigger())})
	}
	if now.GetSkippedAt().AsTime().After(old.GetSkippedAt().AsTime()) {
		d.add(s, "run: skipped", now.GetSkippedReason(), nil)
	}
}
