package trafficcheck

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// baselinePeriod is how long before an update the responses of the previous version count.
	baselinePeriod = time.Minute
	// tailLength is the number of the previous version's last responses that show whether it had begun to fail too.
	tailLength = 20
	// stratumSize is the number of consecutive responses that count as simultaneous.
	stratumSize = 20
	// rejectingShare is the share of unsuccessful responses from which 4xx statuses count as errors.
	rejectingShare = 0.9
)

// response is the outcome of one request.
type response struct {
	// age is the time since the request began, and wait how long it has waited for the response.
	age, wait                      time.Duration
	client, resource, port, status uint32
	// rejected is set for a 4xx status or a redirect loop.
	failed, rejected bool
	// static is set if the request names a script, a style sheet, a font or an image.
	static bool
	// open is set while the client waits, and abandoned if it has left. withWaits decides whether these have failed.
	open, abandoned bool
	// node numbers the node whose proxy has sent the request.
	node uint32
}

func (r response) isUnanswered() bool { return r.open || r.abandoned }

func (r response) isServed() bool { return !r.failed && !r.rejected && !r.isUnanswered() }

// evidence is what the proxies have seen of an update.
type evidence struct {
	next, previous []response
	// elapsed is the time since the update was started or resumed, or since its last warm-up.
	// sinceStart ignores a resume, because the previous version may have had no task since the start.
	elapsed, sinceStart time.Duration
	// overlapping is set while tasks of the previous version serve.
	overlapping bool
}

// judge returns the verdict on the new version. Requests that are overdue, but do not hang yet, fail no update. They count
// in a verdict that makes the updater wait.
func judge(e evidence) *clusterpb.TrafficVerdict {
	v := compare(e.withWaits(minHang))
	if isFailed(v) || !slices.ContainsFunc(e.next, func(r response) bool { return r.open }) {
		return v
	}
	if early := compare(e.withWaits(minOverdue)); pacing.IsDoubtful(early) {
		early.Result = clusterpb.TrafficVerdict_RESULT_NOT_JUDGED
		return early
	}
	return v
}

// compare returns the verdict on requests whose outcomes are decided.
func compare(e evidence) *clusterpb.TrafficVerdict {
	e = e.withRejections()
	next, previous := e.compared()
	n, p, limit := tallyOf(next), tallyOf(previous), significance(e.elapsed)
	v := &clusterpb.TrafficVerdict{
		Result:   clusterpb.TrafficVerdict_RESULT_NOT_JUDGED,
		Requests: uint32(n.requests), Errors: uint32(n.errors), PreviousRequests: uint32(p.requests), PreviousErrors: uint32(p.errors),
		Rejected: countRejected(next), PreviousRejected: countRejected(previous),
	}
	switch {
	case !isWorse(tally{n.requests, n.requests}, p, limit): // even a version that fails every request would pass
	case !isWorse(n, p, limit):
		v.Result = clusterpb.TrafficVerdict_RESULT_PASSED
	case e.overlapping && fisher(strata(next, previous)...) >= limit:
	case !e.overlapping && wasFailing(previous, n):
	case isConfirmed(next, previous, e.previous, limit):
		v.Result = clusterpb.TrafficVerdict_RESULT_FAILED
	}
	return v
}

// withRejections counts the 4xx statuses of both versions as errors if the new version serves almost no request, as with a
// wrong document root. Otherwise such a status is the client's fault, or the intended effect of the release.
//
// A missing static file is neither an error nor a success, because each version's pages request the files of its own build.
func (e evidence) withRejections() evidence {
	isMissingFile := func(r response) bool { return r.static && r.status == http.StatusNotFound && !r.failed }
	e.next, e.previous = without(e.next, isMissingFile), without(e.previous, isMissingFile)
	strict := e.countingRejections(func(response) bool { return true })
	if next := within(strict.next, e.elapsed); len(next) > 0 && tallyOf(next).rate() >= rejectingShare {
		return strict
	}
	return e
}

// compared returns the responses to compare. While both versions serve, these are the ones from the same period, so
// that the failure of a shared dependency counts against both.
func (e evidence) compared() (next, previous []response) {
	next, previous = within(e.next, e.elapsed), within(e.previous, e.sinceStart+baselinePeriod)
	if !e.overlapping || len(next) == 0 || len(previous) == 0 {
		return next, previous
	}
	period := min(oldest(next), oldest(previous))
	return within(next, period), within(previous, period)
}

// strata groups the responses by time. The new version's share of the requests grows during an update. In the totals, it
// would therefore get most of the errors of a dependency that fails meanwhile.
func strata(next, previous []response) (all []stratum) {
	next, previous = slices.SortedFunc(slices.Values(next), byAge), slices.SortedFunc(slices.Values(previous), byAge)
	for len(next)+len(previous) > 0 {
		n, p := 0, 0
		for range min(stratumSize, len(next)+len(previous)) {
			if p == len(previous) || n < len(next) && next[n].age < previous[p].age {
				n++
			} else {
				p++
			}
		}
		all = append(all, stratum{tallyOf(next[:n]), tallyOf(previous[:p])})
		next, previous = next[n:], previous[p:]
	}
	return all
}

// wasFailing reports whether the previous version's last responses failed at half the rate of the new version's, or more.
func wasFailing(previous []response, next tally) bool {
	tail := tallyOf(tailOf(previous))
	return tail.errors > 1 && 2*tail.rate() >= next.rate()
}

// tailOf returns the last responses.
func tailOf(responses []response) []response {
	sorted := slices.SortedFunc(slices.Values(responses), byAge)
	return sorted[:min(tailLength, len(sorted))]
}

// isConfirmed reports whether the new version is also worse without the client that got the most errors.
//
// If no other client got a good response from the new version, that client may be the only one, such as a load balancer.
// Its errors then count, but only for resources that the previous version has served.
func isConfirmed(next, previous, history []response, limit float64) bool {
	top := mostFailed(next)
	isTop := func(r response) bool { return r.client == top }
	others := tallyOf(without(next, isTop))
	if isWorse(others, tallyOf(without(previous, isTop)), limit) {
		return true
	}
	if others.errors < others.requests {
		return false
	}
	served := servedResources(history)
	isUnknown := func(r response) bool { return !served[r.resource] }
	return isWorse(tallyOf(without(next, isUnknown)), tallyOf(without(previous, isUnknown)), limit)
}

// servedResources returns the resources that got a successful response.
func servedResources(responses []response) map[uint32]bool {
	served := make(map[uint32]bool)
	for _, r := range responses {
		served[r.resource] = served[r.resource] || r.isServed()
	}
	return served
}

func countRejected(responses []response) (n uint32) {
	for _, r := range responses {
		if r.rejected && !r.failed {
			n++
		}
	}
	return n
}

// mostFailed returns the client with the most errors. There must be an error.
func mostFailed(responses []response) uint32 {
	errors := make(map[uint32]int)
	for _, r := range responses {
		if r.failed {
			errors[r.client]++
		}
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(errors)), func(a, b uint32) int { return cmp.Compare(errors[a], errors[b]) })
}

func byAge(a, b response) int { return cmp.Compare(a.age, b.age) }

func oldest(responses []response) time.Duration { return slices.MaxFunc(responses, byAge).age }

func within(responses []response, period time.Duration) []response {
	return without(responses, func(r response) bool { return r.age > period })
}

func without(responses []response, drop func(response) bool) []response {
	return slices.DeleteFunc(slices.Clone(responses), drop)
}
