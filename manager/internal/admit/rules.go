package admit

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/internal/kubeowned"
	"github.com/muster/muster/manager/internal/routes"
	"github.com/muster/muster/manager/internal/volume/protect"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// GuardsOff is the code of the warning about an update without the port check or the traffic check.
const GuardsOff Code = "guards-off"

type rule struct {
	code    Code
	level   Level
	origins Origin
	check   check
}

// check returns objections with their subject and text.
type check func(Result) []Objection

// rules lists all rules. A rule for Schedule must object only to what the change itself causes.
func rules() []rule {
	const (
		docker = Command | Compose // the texts name flags, which the clients of stacks replace with compose keys
		users  = docker | Kubernetes
		all    = users | Schedule
	)
	return []rule{
		{"kubernetes-owned", Reject, all, rejection(func(r Result) error { return kubeowned.Check(r.Before, r.Change) })},
		{"claimed-name", Reject, all, rejection(func(r Result) error { return claims.Check(r.Before, r.Change) })},
		{"route", Reject, all, rejection(func(r Result) error { return routes.Check(r.Before, r.After, r.Change) })},
		{"protection", Reject, all, rejection(func(r Result) error { return protect.Check(r.Before, r.After, r.Change) })},
		{"image-update-volume", Reject, all, rejection(checkImageUpdates)},

		{"shorter-history", RisksData, all, perVolume(shorterHistories)},
		{"lost-protection", RisksData, all, perVolume(lostProtection)},
		{"anonymous-data", RisksData, all, perService(anonymousDataWarnings)},
		{"removed-anonymous-data", RisksData, users, removedDataWarnings},
		{"image-volume", RisksData, docker, ofService(imageVolumeWarnings)},
		{"anonymous-mount", RisksData, Compose, ofService(anonymousMountWarnings)},
		{"second-writer", RisksData, docker, ofSpec(secondWriterWarnings)},
		{"lost-login", RisksData, Compose, ofService(lostLoginWarnings)},
		{"moved-mount", RisksData, users, perService(movedMountWarnings)},
		{"database-password", RisksData, users, perService(passwordWarnings)},

		{"last-route", Note, docker, lastRoutes},
		{"fallback-risk", Note, users, perService(fallbackWarnings)},
		{"fallback-fence", Note, users, perService(fallbackFenceWarnings)},
		{"host-port", Note, docker, ofSpec(hostPortWarnings)},
		{"route-bypass", Note, docker, ofSpec(bypassWarnings)},
		{"short-monitor", Note, docker, ofSpec(healthWarnings)},
		{"empty-copy", Note, docker, ofService(emptyCopyWarnings)},
		{"shared-host-path", Note, Compose, sharedHostPaths},
		{"dependency", Note, docker, ofService(dependencyWarnings)},
		{"ambiguous-alias", Note, docker, ofService(aliasWarnings)},
		{"ineffective-protection", Note, docker, ofService(protectionWarnings)},
		{"route-option", Note, docker, ofService(routeOptionWarnings)},
		{"affinity", Note, docker, ofService(affinityWarnings)},
		{"constraint", Note, docker, ofService(constraintWarnings)},
		{GuardsOff, Note, users, perService(guardWarnings)},
		{"paused", Note, Compose, perService(pausedWarnings)},
		{"stranded-dependent", Note, docker, perRemoved(StrandedDependents)},
		{"exposed-alias", Note, docker, perRemoved(ExposedAliases)},
	}
}

// rejection makes a check of a function that returns an error. Such a function also runs if Result.After is nil,
// because the change may still succeed on a later state.
func rejection(validate func(Result) error) check {
	return func(r Result) []Objection {
		if err := validate(r); err != nil {
			return []Objection{{Text: errtext.Line(err), err: err}}
		}
		return nil
	}
}

// perService makes a check of a function whose texts name their service.
func perService(warn func(Result, Service) []string) check {
	return func(r Result) (all []Objection) {
		for _, s := range r.Services {
			all = append(all, about(state.KindService, s.New.GetSpec().GetName(), warn(r, s))...)
		}
		return all
	}
}

// ofService is like perService, but starts each text for a stack with the service's name. st is the state after the
// change.
func ofService(warn func(st *state.State, old, svc *clusterpb.Service) []string) check {
	return perService(func(r Result, s Service) []string {
		texts, name := warn(r.After, s.Old, s.New), "service "+s.New.GetSpec().GetName()
		if r.origin == Compose {
			for i, text := range texts {
				texts[i] = name + ": " + strings.TrimPrefix(text, name+" ")
			}
		}
		return texts
	})
}

func ofSpec(warn func(*clusterpb.ServiceSpec) []string) check {
	return ofService(func(_ *state.State, _, svc *clusterpb.Service) []string { return warn(svc.GetSpec()) })
}

func perRemoved(warn func(*state.State, *clusterpb.Service) []string) check {
	return func(r Result) (all []Objection) {
		for _, svc := range r.Removed {
			all = append(all, about(state.KindService, svc.GetSpec().GetName(), warn(r.After, svc))...)
		}
		return all
	}
}

// perVolume makes a check of a function that returns texts by the name of their volume.
func perVolume(warn func(Result) map[string][]string) check {
	return func(r Result) (all []Objection) {
		texts := warn(r)
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			all = append(all, about(state.KindVolume, name, texts[name])...)
		}
		return all
	}
}

func about(kind state.Kind, name string, texts []string) (all []Objection) {
	for _, text := range texts {
		all = append(all, Objection{Subject: Subject{kind, name}, Text: text})
	}
	return all
}
