package admit

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/warning"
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
	// field is the default for the rule's objections.
	field warning.Field
	check check
}

// check returns objections with their subject and text.
type check func(Result) []Objection

// rules lists all rules. A rule for Schedule must object only to what the change itself causes. DESIGN.md explains why
// some rules omit an interface.
func rules() []rule {
	const (
		docker    = Command | Compose
		manifests = Compose | Kubernetes
		users     = docker | Kubernetes
		all       = users | Schedule
	)
	return []rule{
		{"kubernetes-owned", Reject, all, "", rejection(func(r Result) error { return kubeowned.Check(r.Before, r.Change) })},
		{"claimed-name", Reject, all, "", rejection(func(r Result) error { return claims.Check(r.Before, r.Change) })},
		{"route", Reject, all, "", rejection(func(r Result) error { return routes.Check(r.Before, r.After, r.Change) })},
		{"protection", Reject, all, "", rejection(func(r Result) error { return protect.Check(r.Before, r.After, r.Change) })},
		{"image-update-volume", Reject, all, "", rejection(checkImageUpdates)},

		{"rollback-job", Note, users, "", perRestored(jobWarnings)},
		{"rollback-data", Note, users, "", perRestored(dataWarnings)},
		{"rollback-file", Note, docker, "", perRestored(removedFileWarnings)},
		{"rollback-group", Note, users, "", perRestored(groupWarnings)},

		{"shorter-history", RisksData, all, warning.Labels, perVolume(shorterHistories)},
		{"lost-protection", RisksData, all, warning.Labels, perVolume(lostProtection)},
		{"anonymous-data", RisksData, all, warning.Mounts, perService(anonymousDataWarnings)},
		{"removed-anonymous-data", RisksData, users, warning.Mounts, removedDataWarnings},
		{"image-volume", RisksData, users, warning.Mounts, withName(imageVolumeWarnings)},
		{"anonymous-mount", RisksData, Compose, warning.Mounts, ofService(anonymousMountWarnings)},
		{"second-writer", RisksData, docker, "", withName(secondWriterWarnings)},
		{"lost-login", RisksData, manifests, warning.Routes, ofService(lostLoginWarnings)},
		{"moved-mount", RisksData, users, warning.Mounts, perService(movedMountWarnings)},
		{"database-password", RisksData, users, warning.Env, perService(passwordWarnings)},

		{"last-route", Note, users, warning.Routes, lastRoutes},
		{"fallback-risk", Note, users, "", eachService(fallbackWarnings)},
		{"fallback-fence", Note, users, "", perService(fallbackFenceWarnings)},
		{"host-port", Note, users, warning.Ports, withName(hostPortWarnings)},
		{"route-bypass", Note, users, warning.Ports, ofService(bypassWarnings)},
		{"short-monitor", Note, docker, "", withName(healthWarnings)},
		{"empty-copy", Note, users, warning.Mounts, ofService(emptyCopyWarnings)},
		{"shared-host-path", Note, manifests, warning.Mounts, sharedHostPaths},
		{"dependency", Note, users, warning.DependsOn, ofService(dependencyWarnings)},
		{"ambiguous-alias", Note, users, warning.Networks, ofService(aliasWarnings)},
		{"ineffective-protection", Note, users, "", ofService(protectionWarnings)},
		{"route-option", Note, users, warning.Routes, ofService(routeOptionWarnings)},
		{"affinity", Note, users, warning.Affinities, ofService(affinityWarnings)},
		{"constraint", Note, users, warning.Constraints, ofService(constraintWarnings)},
		{GuardsOff, Note, users, "", eachService(guardWarnings)},
		{"paused", Note, Compose, "", perService(pausedWarnings)},
		{"stranded-dependent", Note, users, "", perRemoved(StrandedDependents)},
		{"exposed-alias", Note, users, "", perRemoved(ExposedAliases)},
	}
}

// rejection makes a check of a function that returns an error. Such a function also runs if Result.After is nil,
// because the change may still succeed on a later state.
func rejection(validate func(Result) error) check {
	return func(r Result) []Objection {
		if err := validate(r); err != nil {
			return []Objection{{Text: warning.Textf("%s", errtext.Line(err)), err: err}}
		}
		return nil
	}
}

// eachService makes a check of a function whose texts name their service.
func eachService(warn func(Result, Service) []Objection) check {
	return func(r Result) (all []Objection) {
		for _, s := range r.Services {
			for _, o := range warn(r, s) {
				o.Subject = Subject{state.KindService, s.New.GetSpec().GetName()}
				all = append(all, o)
			}
		}
		return all
	}
}

// perService is like eachService, for texts that name no setting.
func perService(warn func(Result, Service) []string) check {
	return eachService(func(r Result, s Service) []Objection { return plain(warn(r, s)) })
}

// withName is like eachService, but starts each text with the service's name if a request can have several services.
func withName(warn func(Result, Service) []Objection) check {
	return eachService(func(r Result, s Service) []Objection {
		all, name := warn(r, s), "service "+s.New.GetSpec().GetName()
		if r.origin != Command {
			for _, o := range all {
				o.Text[0].Text = name + ": " + strings.TrimPrefix(o.Text[0].Text, name+" ")
			}
		}
		return all
	})
}

// ofService is like withName, for texts that name no setting. st is the state after the change.
func ofService(warn func(st *state.State, old, svc *clusterpb.Service) []string) check {
	return withName(func(r Result, s Service) []Objection { return plain(warn(r.After, s.Old, s.New)) })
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

func about(kind state.Kind, name string, texts []string) []Objection {
	all := plain(texts)
	for i := range all {
		all[i].Subject = Subject{kind, name}
	}
	return all
}

func plain(texts []string) (all []Objection) {
	for _, text := range texts {
		all = append(all, Objection{Text: warning.Textf("%s", text)})
	}
	return all
}
