// Package mark has the rules for the facts that are stored next to backups: the verdicts of tests, accepted drops and
// failovers. See "Marks" in ../restic/DESIGN.md.
package mark

import (
	"cmp"
	"slices"
	"strings"

	nodepb "github.com/muster/muster/proto/node/v1"
)

// The kinds of marks.
const (
	Passed     = nodepb.BackupMark_KIND_PASSED
	Failed     = nodepb.BackupMark_KIND_FAILED
	Held       = nodepb.BackupMark_KIND_HELD
	Accepted   = nodepb.BackupMark_KIND_ACCEPTED
	Superseded = nodepb.BackupMark_KIND_SUPERSEDED
	Restored   = nodepb.BackupMark_KIND_RESTORED
	Dismissed  = nodepb.BackupMark_KIND_DISMISSED
)

// TestTopic returns the topic of a test's verdicts. Its arguments are digests of the tested volume's name and of the
// test's settings. The topics of earlier releases have only the former.
func TestTopic(volume, settings string) string { return volume + "_" + settings }

// DismissalTopic returns the topic of the [Dismissed] marks for the tests of a volume, which is a digest.
func DismissalTopic(volume string) string { return TestTopic(volume, "dismissed") }

// testedVolume returns the first part of a verdict's topic.
func testedVolume(m *nodepb.BackupMark) string {
	volume, _, _ := strings.Cut(m.GetTopic(), "_")
	return volume
}

// Attach adds marks to their backups. The latest mark of a topic wins, so an older state cannot undo a verdict.
func Attach(backups []*nodepb.RepositoryBackup, marks []*nodepb.BackupMark) {
	bySubject := make(map[string][]*nodepb.BackupMark)
	for _, m := range marks {
		bySubject[m.GetSubject()] = append(bySubject[m.GetSubject()], m)
	}
	for _, b := range backups {
		all := slices.Concat(b.GetMarks(), bySubject[b.GetId()], bySubject[b.GetSeries()])
		slices.SortFunc(all, func(x, y *nodepb.BackupMark) int {
			return cmp.Or(cmp.Compare(x.GetTopic(), y.GetTopic()), compare(y, x))
		})
		latest := slices.CompactFunc(slices.Clone(all), func(x, y *nodepb.BackupMark) bool { return x.GetTopic() == y.GetTopic() })
		b.Marks = slices.DeleteFunc(latest, func(m *nodepb.BackupMark) bool { return isRestated(m, all) })
	}
}

// isRestated reports whether m is an earlier release's verdict that another mark repeats with the name of its test.
func isRestated(m *nodepb.BackupMark, all []*nodepb.BackupMark) bool {
	return slices.ContainsFunc(all, func(other *nodepb.BackupMark) bool {
		return other.GetTopic() != m.GetTopic() && testedVolume(other) == m.GetTopic() && compare(other, m) == 0
	})
}

// compare orders marks by time. [Held] follows the [Passed] whose time it has.
func compare(x, y *nodepb.BackupMark) int {
	return cmp.Or(x.GetAt().AsTime().Compare(y.GetAt().AsTime()), cmp.Compare(x.GetKind(), y.GetKind()))
}

// Find returns a backup's mark with one of the kinds, or nil.
func Find(b *nodepb.RepositoryBackup, kinds ...nodepb.BackupMark_Kind) *nodepb.BackupMark {
	for _, m := range b.GetMarks() {
		if slices.Contains(kinds, m.GetKind()) {
			return m
		}
	}
	return nil
}

// LastPassed returns the last backup to pass a test without failing another, by series.
func LastPassed(backups []*nodepb.RepositoryBackup) map[string]*nodepb.RepositoryBackup {
	last := make(map[string]*nodepb.RepositoryBackup)
	for _, b := range backups {
		later := compare(Find(b, Passed, Held), Find(last[b.GetSeries()], Passed, Held)) > 0
		if later && Find(b, Failed) == nil {
			last[b.GetSeries()] = b
		}
	}
	return last
}

// Failing reports whether a test has failed on b, or on an earlier backup of its series unless that failure has ended.
// backups is ordered by time.
func Failing(backups []*nodepb.RepositoryBackup, b *nodepb.RepositoryBackup) bool {
	return len(Failures(backups, b)) > 0
}

// Failures returns the number of tests that make b [Failing], by the digest of the tested volume. A failure ends with a later
// verdict of the same test, or with a dismissal. A mark that does not name the failed test ends with any later verdict.
func Failures(backups []*nodepb.RepositoryBackup, b *nodepb.RepositoryBackup) map[string]int {
	failing := make(map[string]string) // the tested volume, by topic
	for _, other := range backups[:slices.Index(backups, b)+1] {
		if other.GetSeries() != b.GetSeries() {
			continue
		}
		for _, m := range other.GetMarks() {
			if m.GetKind() != Dismissed {
				delete(failing, m.GetTopic())
				delete(failing, testedVolume(m))
			}
		}
		for _, m := range other.GetMarks() {
			switch {
			case isDismissed(m, other, b):
			case m.GetKind() == Failed:
				failing[m.GetTopic()] = testedVolume(m)
			case m.GetKind() == Held && other != b:
				failing[testedVolume(m)] = testedVolume(m)
			}
		}
	}
	counts := make(map[string]int)
	for _, volume := range failing {
		counts[volume]++
	}
	return counts
}

// isDismissed reports whether a dismissal separates a verdict on an earlier backup from b.
func isDismissed(verdict *nodepb.BackupMark, earlier, b *nodepb.RepositoryBackup) bool {
	return slices.ContainsFunc(b.GetMarks(), func(m *nodepb.BackupMark) bool {
		from := m.GetAt().AsTime()
		isBetween := earlier.GetAt().AsTime().Before(from) && !b.GetAt().AsTime().Before(from)
		return m.GetKind() == Dismissed && testedVolume(m) == testedVolume(verdict) && isBetween
	})
}
