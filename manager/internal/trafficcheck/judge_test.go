package trafficcheck

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	notJudged = clusterpb.TrafficVerdict_RESULT_NOT_JUDGED
	passed    = clusterpb.TrafficVerdict_RESULT_PASSED
	failed    = clusterpb.TrafficVerdict_RESULT_FAILED
)

// update simulates the requests during an update of ten replicas at the default pace, and the leader's polls.
type update struct {
	// perSecond is the rate of requests. They start a minute before the update.
	perSecond float64
	// watched is the time for which one canary is judged instead of the usual pace, if it is not 0.
	watched time.Duration
	// respond returns the outcome of a request to the new or the previous version, at a time since the update's start.
	respond func(random *rand.Rand, isNew bool, at time.Duration) response
}

// newShare returns the share of the replicas that have the new version.
func (u update) newShare(at time.Duration) float64 {
	switch {
	case at < 0:
		return 0
	case at < 5*time.Second || u.watched > 0:
		return 0.1
	case at < 10*time.Second:
		return 0.6
	}
	return 1
}

// run returns the last verdict, and the number of errors of the new version until then.
func (u update) run(seed uint64) (v *clusterpb.TrafficVerdict, errors int) {
	const ring = 512
	random, poll, end := rand.New(rand.NewPCG(seed, 1)), fastPoll, 16*time.Second
	if u.watched > 0 {
		poll, end = slowPoll, u.watched
	}
	recorded := make(map[bool][]response) // age holds the time of the response
	at := -time.Minute
	for now := poll; now <= end && v.GetResult() != failed; now += poll {
		for ; at < now; at += time.Duration(random.ExpFloat64() / u.perSecond * float64(time.Second)) {
			isNew := random.Float64() < u.newShare(at)
			r := u.respond(random, isNew, at)
			r.age = at
			recorded[isNew] = append(recorded[isNew][max(0, len(recorded[isNew])+1-ring):], r)
			if isNew && r.failed {
				errors++
			}
		}
		aged := func(responses []response) (out []response) {
			for _, r := range responses {
				r.age = now - r.age
				out = append(out, r)
			}
			return out
		}
		v = judge(evidence{next: aged(recorded[true]), previous: aged(recorded[false]), elapsed: now, sinceStart: now, overlapping: u.newShare(now) < 1})
	}
	return v, errors
}

// rates returns responses to the given number of clients, which fail at the rate of their version.
func rates(clients uint32, previous, next float64) func(*rand.Rand, bool, time.Duration) response {
	return func(random *rand.Rand, isNew bool, _ time.Duration) response {
		rate := previous
		if isNew {
			rate = next
		}
		return response{client: random.Uint32N(clients), failed: random.Float64() < rate}
	}
}

// TestBulkVerdicts simulates 200 updates for each case.
func TestBulkVerdicts(t *testing.T) {
	needs.Bulk(t)
	const runs = 200
	outageAt := func(start time.Duration) func(*rand.Rand, bool, time.Duration) response {
		return func(random *rand.Rand, _ bool, at time.Duration) response {
			return response{client: random.Uint32N(20), failed: at > start}
		}
	}
	// Half of the requests go to a resource that only the new version gets, and fails.
	provoked := func(others uint32) func(*rand.Rand, bool, time.Duration) response {
		return func(random *rand.Rand, isNew bool, _ time.Duration) response {
			if isNew && random.IntN(2) == 0 {
				return response{resource: 1, failed: true}
			}
			return response{client: random.Uint32N(others + 1)}
		}
	}
	rejecting := func(share float64) func(*rand.Rand, bool, time.Duration) response {
		return func(random *rand.Rand, isNew bool, _ time.Duration) response {
			return response{client: random.Uint32N(20), rejected: isNew && random.Float64() < share}
		}
	}
	oneClientFails := func(random *rand.Rand, isNew bool, _ time.Duration) response {
		client := random.Uint32N(3)
		return response{client: client, failed: isNew && client == 0}
	}
	for name, tt := range map[string]struct {
		update
		// least and most limit the number of runs that fail.
		least, most int
	}{
		"3 % of errors on both sides":          {update{20, 0, rates(20, 0.03, 0.03)}, 0, 2},
		"the same from one client":             {update{20, 0, rates(1, 0.03, 0.03)}, 0, 2},
		"the same with little traffic":         {update{2, 0, rates(20, 0.03, 0.03)}, 0, 2},
		"a new version that is better":         {update{20, 0, rates(20, 0.5, 0.1)}, 0, 0},
		"only errors":                          {update{20, 0, rates(20, 0.03, 1)}, runs, runs},
		"only errors, to one client":           {update{20, 0, rates(1, 0.03, 1)}, runs, runs},
		"only errors, to two clients":          {update{20, 0, rates(2, 0.03, 1)}, runs, runs},
		"20 % of errors":                       {update{20, 0, rates(20, 0.005, 0.2)}, runs - 2, runs},
		"a dependency fails at the first slot": {update{20, 0, outageAt(3 * time.Second)}, 0, runs / 50},
		"a dependency fails later":             {update{20, 0, outageAt(8 * time.Second)}, 0, runs / 50},
		"one client provokes errors":           {update{20, 0, provoked(20)}, 0, 0},
		"the only client provokes errors":      {update{20, 0, provoked(0)}, 0, 0},
		"only 404":                             {update{20, 0, rejecting(1)}, runs, runs},
		"a removed resource":                   {update{20, 0, rejecting(0.2)}, 0, 2},
		// The failing client may be the only one that has reached the new version so far.
		"only one client gets errors": {update{20, 0, oneClientFails}, 0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			failures := 0
			for seed := range uint64(runs) {
				if v, _ := tt.run(seed); v.GetResult() == failed {
					failures++
				}
			}
			if t.Logf("%d of %d updates failed", failures, runs); failures < tt.least || failures > tt.most {
				t.Errorf("want %d to %d", tt.least, tt.most)
			}
		})
	}
}

func TestBadVersionIsStoppedEarly(t *testing.T) {
	for seed := range uint64(20) {
		if _, errors := (update{20, 0, rates(2, 0, 1)}).run(seed); errors >= 30 {
			t.Errorf("seed %d: the verdict came after %d errors", seed, errors)
		}
	}
}

func TestLittleTrafficIsNotJudged(t *testing.T) {
	if v, _ := (update{0.1, 0, rates(20, 0, 1)}).run(1); v.GetResult() != notJudged {
		t.Errorf("got %v", v)
	}
	if v := judge(evidence{}); v.GetResult() != notJudged {
		t.Errorf("without traffic, got %v", v)
	}
	if v, _ := (update{5, 0, rates(20, 0, 0)}).run(1); v.GetResult() != passed {
		t.Errorf("with enough traffic, got %v", v)
	}
}

func TestBulkGoodCanarySurvivesHours(t *testing.T) {
	needs.Bulk(t)
	for seed := range uint64(4) {
		if v, _ := (update{50, 3 * time.Hour, rates(20, 0.03, 0.03)}).run(seed); v.GetResult() != passed {
			t.Errorf("seed %d: got %v", seed, v)
		}
	}
}

func TestAftermath(t *testing.T) {
	// One in five requests is for resource 0, which the previous version has served, unless it is unknown.
	responses := func(age time.Duration, edit func(*response)) (all []response) {
		for i := range uint32(500) {
			r := response{age: age + time.Duration(i)*50*time.Millisecond, client: i % 3, resource: i % 5}
			if r.resource == 0 {
				edit(&r)
			}
			all = append(all, r)
		}
		return all
	}
	for name, tt := range map[string]struct {
		age, sinceCompletion time.Duration
		edit                 func(*response)
		want                 clusterpb.TrafficVerdict_Result
	}{
		"errors":                {0, time.Second, func(r *response) { r.failed = true }, failed},
		"errors that are over":  {time.Minute, 2 * time.Minute, func(r *response) { r.failed = true }, notJudged},
		"a missing resource":    {0, time.Minute, func(r *response) { r.rejected = true }, failed},
		"the previous assets":   {0, time.Second, func(r *response) { r.rejected = true }, passed},
		"an unknown resource":   {0, time.Minute, func(r *response) { r.rejected, r.resource = true, 9 }, passed},
		"errors for one client": {0, time.Minute, func(r *response) { r.failed = r.client == 0 }, notJudged},
	} {
		elapsed := tt.sinceCompletion + 15*time.Second
		e := evidence{next: responses(tt.age, tt.edit), previous: responses(elapsed, func(*response) {}), elapsed: elapsed, sinceStart: elapsed}
		if got := judgeAftermath(e, tt.sinceCompletion); got.GetResult() != tt.want {
			t.Errorf("%s: got %v, want %s", name, got, tt.want)
		}
	}
}

func TestFisher(t *testing.T) {
	for _, tt := range []struct {
		next, previous tally
		want           float64
	}{
		{tally{4, 3}, tally{4, 1}, 17.0 / 70},
		{tally{5, 5}, tally{10, 0}, 1.0 / 3003},
		{tally{100, 0}, tally{100, 7}, 1},
	} {
		if got := fisher(stratum{tt.next, tt.previous}); math.Abs(got-tt.want) > 1e-9 {
			t.Errorf("%v against %v: got %g, want %g", tt.next, tt.previous, got, tt.want)
		}
	}
	// In each stratum, the only error falls on the new version with a probability of 1 in 4.
	one := stratum{tally{1, 1}, tally{3, 0}}
	if got := fisher(one, one, stratum{tally{9, 9}, tally{1, 1}}); math.Abs(got-1.0/16) > 1e-9 {
		t.Errorf("with three strata, got %g, want 1/16", got)
	}
}
