package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// A failure is reported after failureGrace. A health check that has never passed is an error after bootGrace.
const failureGrace, bootGrace = 10 * time.Second, 5 * time.Minute

// streak describes a container's consecutive exits. process is the last one, and lifetime is how long it ran.
type streak struct {
	exits    int
	lifetime time.Duration
	process  *clusterpb.ContainerStatus
}

// after returns the streak after an exit. A process that exits successfully after some work is a periodic job.
func (k streak) after(s *standalonepb.Container, ran time.Duration) streak {
	isClean, isServer := s.GetStatus().GetExitCode() == 0, len(s.GetSpec().GetPorts()) > 0
	if s.GetStoppedByUser() || isClean && probation.HasWorked(ran, isServer) {
		return streak{}
	}
	if ran >= probation.Max {
		k.exits = 0
	}
	return streak{k.exits + 1, ran, s.GetStatus()}
}

// loop describes the crash loop of a container, whose listeners are unknown. Exposed ports indicate a server such as a
// database, unless the container has dependencies: a queue worker often shares the image of its web server.
func (k streak) loop(c *container, s *standalonepb.Container, now time.Time) probation.Loop {
	hasDependencies := pod.Main(s.GetSpec().GetTask()).GetLabels()["com.docker.compose.depends_on"] != ""
	return probation.Loop{
		Process: k.process, Lifetime: k.lifetime, Age: now.Sub(s.GetCreatedAt().AsTime()), HasDependencies: hasDependencies,
		IsPublished: len(s.GetSpec().GetPorts()) > 0, Listens: len(c.exposedPorts(s)) > 0 && !hasDependencies,
	}
}

// failure is how a container fails. Its detail does not change while its kind stays the same.
type failure struct {
	kind, detail string
	since        time.Time
	evidence     finding.Evidence
}

// next returns the failure of a container that had the failure f, or the zero value if it works.
func (f failure) next(c *container, s *standalonepb.Container, now time.Time) failure {
	k, status, health := cmp.Or(c.streak.Load(), &streak{}), s.GetStatus(), s.GetStatus().GetHealth().GetState()
	restarts := s.GetSpec().GetRestart().GetCondition() != standalonepb.RestartPolicy_CONDITION_UNSPECIFIED
	onProbation := !hasProcess(s) || now.Sub(status.GetStartedAt().AsTime()) < min(max(probation.Min, 2*k.lifetime), probation.Max)
	var kind, detail, excuse string
	switch {
	case s.GetStoppedByUser(), s.GetSpec().GetAutoRemove():
		return failure{}
	case restarts && !hasProcess(s) && status.GetErr() != "":
		kind, detail = "cannot start", ": "+status.GetErr()
	case restarts && s.GetState() == exited && status.GetExitCode() != 0:
		kind, detail = "is no longer restarted", fmt.Sprintf(": exit status %d", status.GetExitCode())
	case restarts && isActive(s) && onProbation && probation.IsCrashLoop(k.exits, k.lifetime):
		kind, excuse = "keeps exiting", k.loop(c, s, now).Excuse()
	case s.GetState() == running && health == clusterpb.HealthStatus_STATE_UNHEALTHY:
		kind = "is unhealthy"
		if !c.wasHealthy.Load() && now.Sub(status.GetStartedAt().AsTime()) < bootGrace {
			excuse = ", and may still be starting"
		}
	case s.GetState() == paused, s.GetState() == restarting, hasProcess(s) && health == clusterpb.HealthStatus_STATE_STARTING:
		return f // it does not work yet
	default:
		return failure{}
	}
	if kind+excuse == f.kind {
		return f
	}
	if excuse != "" {
		return failure{kind + excuse, detail, cmp.Or(f.since, now), finding.Unproven}
	}
	return failure{kind, detail, cmp.Or(f.since, now), finding.Harm}
}

// Failing returns a check with one error for each container or Compose project that does not work. Calls of the check
// must not overlap.
func Failing(e *Engine) func(context.Context) error {
	var known map[string]failure // by container
	return func(context.Context) error {
		select {
		case <-e.restored:
		default:
			return nil
		}
		now, current, groups := time.Now(), make(map[string]failure), make(map[string][]string)
		evidence, names := make(map[string]finding.Evidence), make(map[string][]string)
		for _, c := range e.all() {
			s, f := c.get(), known[c.id]
			if !e.isHostDown() {
				f = f.next(c, s, now)
			}
			labels := pod.Main(s.GetSpec().GetTask()).GetLabels()
			if f.kind == "" || labels["com.docker.compose.oneoff"] == "True" {
				continue
			}
			current[c.id] = f
			group, name := "container "+s.GetName(), "container "+s.GetName()
			if project := labels["com.docker.compose.project"]; project != "" {
				group, name = "project "+project, name+" of the project "+project
			}
			if now.Sub(f.since) >= failureGrace {
				groups[group] = append(groups[group], name+" "+f.kind+f.detail)
				evidence[group] |= f.evidence
				names[group] = append(names[group], s.GetName())
			}
		}
		known = current
		var errs []error
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			errs = append(errs, &finding.Error{
				Key: group, Evidence: evidence[group], Remedy: projectRemedy(group, slices.Min(names[group])),
				Affected: slices.Sorted(slices.Values(names[group])),
				Text:     text.List(slices.Sorted(slices.Values(groups[group])), 3),
			})
		}
		return errors.Join(errs...)
	}
}

// projectRemedy returns the remedy for a Compose project, or "" for a single container, which has the standard remedy.
func projectRemedy(group, container string) string {
	if group == "container "+container {
		return ""
	}
	return fmt.Sprintf("On that node, read the container's logs (muster logs %s) and its state (muster inspect %[1]s).", container)
}
