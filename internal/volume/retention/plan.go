// Package retention decides which backups to keep, and why. It is pure, and its input is mostly the content of the
// repositories, so a lost or restored cluster state does not release a backup. See DESIGN.md.
package retention

import (
	"maps"
	"slices"
	"time"

	nodepb "github.com/muster/muster/proto/node/v1"
)

// A Reason is a word for why a backup is kept. Each [Rule] has one too. The words are part of the API.
type Reason string

const (
	// All means that the volume has no retention.
	All Reason = "all"
	// Named is a backup that a user has named.
	Named Reason = "named"
	// Manual is one of the latest backups that users have requested.
	Manual Reason = "manual"
	// Held is a backup from before a [Drop].
	Held Reason = "held"
	// Shrunk is the smaller backup of a [Drop].
	Shrunk Reason = "shrunk"
	// Largest is a recent backup that a continued decline would hold.
	Largest Reason = "largest"
	// Group is a backup whose capture another volume keeps.
	Group Reason = "group"
	// Single is a backup of this volume alone. See [Input.KeepSingles].
	Single Reason = "single"
	// Unconfirmed is a backup that is newer than the last recorded success, or has a future date.
	Unconfirmed Reason = "unconfirmed"
	// Shared is a backup that another copy of the cluster may need. The caller of [Plan] adds this reason.
	Shared Reason = "shared"
	// Tested is part of the last capture that has passed a backup test. The caller of [Plan] adds this reason.
	Tested Reason = "tested"
	// Failed is the last backup to fail a test, if none has passed. The caller of [Plan] adds this reason.
	Failed Reason = "failed"
	// Definition is a backup whose stack definition a later backup uses. The caller of [Plan] adds this reason.
	Definition Reason = "definition"
	// Waiting is a backup that only a former retention keeps. Its other reasons are those of that retention.
	Waiting Reason = "waiting"
	// Replaced is a backup of a copy that was removed or replaced.
	Replaced Reason = "replaced"
)

// History has the backups of one current copy of a volume.
type History struct {
	// Backups are those of the copy and of former copies, oldest first.
	Backups []*nodepb.RepositoryBackup
	// Series identifies the copy.
	Series string
	// AcceptedAt is the time up to which a user has accepted all drops. AllowShrink accepts all of them.
	AcceptedAt  time.Time
	AllowShrink bool
	// ShrinkWaits is true while AllowShrink has not taken effect.
	ShrinkWaits bool
	// Now identifies the backups and acceptances with a future date. If it is zero, there are none.
	Now time.Time
}

// Input describes the backups of one volume and of the volumes that were captured with it.
type Input struct {
	// Volumes is keyed by name. Name is the volume to plan.
	Volumes map[string]History
	Name    string
	// Rules is empty if all backups are kept.
	Rules []Rule
	// Former has the rules of the replaced retentions that still apply.
	Former []Rule
	// Recorded is the ID of the last backup whose success the state records.
	Recorded string
	// Retried has the IDs of the backups whose group has failed and was backed up again. No rule keeps them.
	Retried []string
	// KeepSingles exempts the backups of this volume alone from the rules.
	KeepSingles bool
}

// Kept has the reasons of each backup that stays, by ID. A backup without a reason has expired.
type Kept map[string][]Reason

func (k Kept) add(reason Reason, backups ...*nodepb.RepositoryBackup) {
	for _, b := range backups {
		if !slices.Contains(k[b.GetId()], reason) {
			k[b.GetId()] = append(k[b.GetId()], reason)
		}
	}
}

// Plan returns the backups of a volume that stay. A reason only ever adds a backup: none displaces another.
func Plan(in Input) Kept {
	former := in
	former.Rules = in.Former
	in.Volumes = maps.Clone(in.Volumes)
	for name, h := range in.Volumes {
		h.ShrinkWaits = false
		in.Volumes[name] = h
	}
	kept := in.plan()
	if len(former.Rules) == 0 {
		return kept
	}
	for id, reasons := range former.plan() {
		if kept[id] == nil {
			kept[id] = append(reasons, Waiting)
		}
	}
	return kept
}

func (in Input) plan() Kept {
	complete := in.completeness()
	kept := in.Volumes[in.Name].pins(complete)
	in.keepCaptures(kept, complete)
	counted := in.keepUncounted(kept)
	if len(in.Rules) == 0 {
		kept.add(All, counted...)
		return kept
	}
	restorable := where(counted, complete)
	scheduled := where(restorable, func(b *nodepb.RepositoryBackup) bool { return !b.GetManual() })
	// Manual backups have their own count, and end where the scheduled history starts.
	manual, start := Rule{}, time.Time{}
	for _, r := range in.Rules {
		for _, b := range Select(r, scheduled, timeOf) {
			kept.add(r.Reason, b)
			if start.IsZero() || timeOf(b).Before(start) {
				start = timeOf(b)
			}
		}
		kept.add(r.Reason, Select(r, restorable, timeOf)...)
		// An incomplete capture still ages normally, because the other volume may merely have lost its repository.
		kept.add(r.Reason, Select(r, counted, timeOf)...)
		manual.Periods = max(manual.Periods, r.Periods)
	}
	recent := where(restorable, func(b *nodepb.RepositoryBackup) bool {
		return b.GetManual() && b.GetName() == "" && !timeOf(b).Before(start)
	})
	kept.add(Manual, Select(manual, recent, timeOf)...)
	return kept
}

// keepUncounted keeps the backups to which the rules do not apply, and returns those to which they do.
func (in Input) keepUncounted(kept Kept) (counted []*nodepb.RepositoryBackup) {
	h := in.Volumes[in.Name]
	recorded := slices.IndexFunc(h.Backups, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == in.Recorded })
	for i, b := range h.Backups {
		if b.GetName() != "" {
			kept.add(Named, b)
		}
		switch {
		case b.GetSeries() != h.Series:
			kept.add(Replaced, b)
		case slices.Contains(in.Retried, b.GetId()):
		case i > recorded, IsFuture(timeOf(b), h.Now):
			kept.add(Unconfirmed, b)
		case i < recorded && in.KeepSingles && len(b.GetGroup()) < 2:
			kept.add(Single, b)
		default:
			counted = append(counted, b)
		}
	}
	return counted
}

// pins returns the backups that stay regardless of the rules, together with the rest of their captures.
func (h History) pins(complete func(*nodepb.RepositoryBackup) bool) Kept {
	kept := make(Kept)
	pin := func(reason Reason, backups []*nodepb.RepositoryBackup) {
		for _, b := range backups {
			kept.add(reason, b)
			// A restore needs the whole group, so also keep the last complete capture up to b.
			earlier := where(h.Backups[:slices.Index(h.Backups, b)+1], func(o *nodepb.RepositoryBackup) bool {
				return o.GetSeries() == b.GetSeries() && complete(o)
			})
			kept.add(reason, earlier[max(len(earlier)-1, 0):]...)
		}
	}
	drops, largest := h.scan()
	for _, d := range drops {
		pin(Held, d.held)
		kept.add(Shrunk, d.After) // the evidence, in case the volume grows again
	}
	pin(Largest, largest)
	if h.Newest() == nil && len(h.Backups) > 0 { // only the copy's first backup shows whether it has inherited a drop
		h.Series = h.Backups[len(h.Backups)-1].GetSeries()
		drops, _ = h.scan()
		_, evidence := handOver(drops)
		pin(Held, evidence)
	}
	return kept
}

// keepCaptures keeps this volume's part of the captures that the other volumes pin.
func (in Input) keepCaptures(kept Kept, complete func(*nodepb.RepositoryBackup) bool) {
	pinned := make(map[string]bool)
	for name, h := range in.Volumes {
		if name == in.Name {
			continue
		}
		pins := h.pins(complete)
		for _, b := range h.Backups {
			if pins[b.GetId()] != nil && b.GetCaptureId() != "" {
				pinned[b.GetCaptureId()] = true
			}
		}
	}
	kept.add(Group, where(in.Volumes[in.Name].Backups, func(b *nodepb.RepositoryBackup) bool { return pinned[b.GetCaptureId()] })...)
}

// completeness returns a function that reports whether each known volume of a backup's group has its part of the capture.
func (in Input) completeness() func(*nodepb.RepositoryBackup) bool {
	type part struct{ volume, capture string }
	stored := make(map[part]bool)
	for name, h := range in.Volumes {
		for _, b := range h.Backups {
			stored[part{name, b.GetCaptureId()}] = true
		}
	}
	return func(b *nodepb.RepositoryBackup) bool {
		return !slices.ContainsFunc(b.GetGroup(), func(name string) bool {
			_, known := in.Volumes[name]
			return known && !stored[part{name, b.GetCaptureId()}]
		})
	}
}

func timeOf(b *nodepb.RepositoryBackup) time.Time { return b.GetAt().AsTime() }

func where(list []*nodepb.RepositoryBackup, keep func(*nodepb.RepositoryBackup) bool) []*nodepb.RepositoryBackup {
	return slices.DeleteFunc(slices.Clone(list), func(b *nodepb.RepositoryBackup) bool { return !keep(b) })
}
