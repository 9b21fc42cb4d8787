package trafficcheck

import (
	"maps"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// failingWindow is the time in which a version must have had no success to count as failing.
	failingWindow = 5 * time.Second
	// failingMemory is the age up to which its errors count.
	failingMemory = time.Minute
)

// noteFailingVersions updates a rollback's lists of outgoing versions that have failed their last requests without
// exception. A version is failing only if the current one serves, because both may depend on something that is down. It
// stays listed until it serves again.
func noteFailingVersions(status *clusterpb.UpdateStatus, current uint64, byVersion map[uint64][]response) {
	// The versions that have answered show how long a request may take. Without any, long polls look like a hang.
	hang, hasAnswers := minOverdue, false
	for _, responses := range byVersion {
		for _, r := range responses {
			if r.isServed() {
				hang, hasAnswers = max(hang, overdueFactor*r.wait), true
			}
		}
	}
	if !hasAnswers {
		hang = minHang
	}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		errors, hung := lastErrors(byVersion[version], hang)
		isVersion := func(v uint64) bool { return v == version }
		if version == current || servesNow(byVersion[version]) {
			status.FailingVersions = slices.DeleteFunc(status.FailingVersions, isVersion)
			status.HangingVersions = slices.DeleteFunc(status.HangingVersions, isVersion)
			continue
		}
		if errors >= minErrors && servesNow(byVersion[current]) && !slices.Contains(status.GetFailingVersions(), version) {
			status.FailingVersions = append(status.FailingVersions, version)
		}
		if hung >= minErrors && 2*hung > errors && !slices.Contains(status.GetHangingVersions(), version) {
			status.HangingVersions = append(status.HangingVersions, version)
		}
	}
}

func servesNow(responses []response) bool {
	return slices.ContainsFunc(responses, func(r response) bool { return !r.failed && !r.open && r.age-r.wait < failingWindow })
}

// lastErrors counts the errors since a version's last other response, and how many of them have waited for hang.
func lastErrors(responses []response, hang time.Duration) (errors, hung int) {
	since := failingMemory
	for _, r := range responses {
		if !r.failed && !r.open {
			since = min(since, r.age-r.wait)
		}
	}
	for _, r := range responses {
		switch {
		case r.age-r.wait > since, r.isUnanswered() && r.wait < hang:
		case r.isUnanswered():
			errors++
			hung++
		case r.failed:
			errors++
		}
	}
	return errors, hung
}
