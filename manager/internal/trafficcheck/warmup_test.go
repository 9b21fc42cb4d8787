package trafficcheck

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	never = 24 * time.Hour
	// brokenConnection is the status of a request without a response.
	brokenConnection = 0
)

// request is a simulated request. The task responds with status after wait, unless the client leaves earlier.
type request struct {
	wait, patience time.Duration
	status         uint32
	resource       uint32
	static         bool
}

// server returns a request to a task of the given age.
type server func(random *rand.Rand, age time.Duration) request

func answers(status uint32) server {
	return func(*rand.Rand, time.Duration) request {
		return request{wait: 10 * time.Millisecond, patience: never, status: status}
	}
}

func hangs(patience time.Duration) server {
	return func(*rand.Rand, time.Duration) request { return request{wait: never, patience: patience} }
}

func warmsUp(period time.Duration, meanwhile server) server {
	return func(random *rand.Rand, age time.Duration) request {
		if age < period {
			return meanwhile(random, age)
		}
		return answers(http.StatusOK)(random, age)
	}
}

// longPolls answers a share of the requests after 20 to 25 s. A quarter of those clients leave after a few seconds.
func longPolls(share float64, others server, resource func(*rand.Rand) uint32) server {
	return func(random *rand.Rand, age time.Duration) request {
		if random.Float64() >= share {
			return others(random, age)
		}
		r := request{20*time.Second + time.Duration(random.Int64N(int64(5*time.Second))), never, http.StatusOK, resource(random), false}
		if random.IntN(4) == 0 {
			r.patience = time.Second + time.Duration(random.Int64N(int64(4*time.Second)))
		}
		return r
	}
}

// withFiles responds to each request for a page with page, and to 20 in 21 requests, those for static files, with files.
func withFiles(page, files server) server {
	return func(random *rand.Rand, age time.Duration) request {
		if random.IntN(21) == 0 {
			return page(random, age)
		}
		r := files(random, age)
		r.resource, r.static = 1+random.Uint32N(20), true
		return r
	}
}

// firstSlot simulates the first of three slots of an update, for as long as the updater would wait for the verdict.
type firstSlot struct {
	previous, next server
	perSecond      float64
	trial          trial
	// alone is set if the old tasks have stopped. visitorsLeave is when the requests end, unless it is 0.
	alone         bool
	visitorsLeave time.Duration
}

type sent struct {
	request
	at     time.Duration
	client uint32
}

func responsesAt(all []sent, now time.Duration) (responses []response) {
	for _, s := range all {
		r := response{age: now - s.at, wait: min(s.wait, s.patience, now-s.at), client: s.client, resource: s.resource, static: s.static}
		switch r.wait {
		case s.wait:
			r.status, r.failed, r.rejected = s.status, s.status >= 500 || s.status == brokenConnection, s.status/100 == 4
		case s.patience:
			r.abandoned, r.failed = true, true
		default:
			r.open = true
		}
		responses = append(responses, r)
	}
	return responses
}

// run returns the last verdict, its time, and the number of requests that the new version got.
func (s firstSlot) run(seed uint64) (v *clusterpb.TrafficVerdict, now time.Duration, requests int) {
	const monitor = 5 * time.Second
	random, start := rand.New(rand.NewPCG(seed, 2)), time.Unix(1e9, 0)
	byVersion, at := make(map[bool][]sent), -time.Minute
	for now = fastPoll; ; now += fastPoll {
		for ; at < now && (s.visitorsLeave == 0 || at < s.visitorsLeave); at += time.Duration(random.ExpFloat64() / s.perSecond * float64(time.Second)) {
			inTurn := (len(byVersion[true])+len(byVersion[false]))%3 == 0 && v.GetResult() != clusterpb.TrafficVerdict_RESULT_WARMING_UP
			isNew, serve, age := at > 0 && (s.alone || inTurn), s.previous, never
			if isNew {
				serve, age = s.next, at
			}
			byVersion[isNew] = append(byVersion[isNew], sent{serve(random, age), at, random.Uint32N(20)})
		}
		t := s.trial
		t.evidence = evidence{next: responsesAt(byVersion[true], now), previous: responsesAt(byVersion[false], now), sinceStart: now, overlapping: !s.alone}
		t.stored, t.newestStart, t.now, t.warmUp = v, start, start.Add(now), max(t.warmUp, guard.DefaultWarmUp)
		t.elapsed = min(now, t.now.Sub(v.GetRetryAt().AsTime()))
		v = t.verdict()
		if isFailed(v) || !guard.IsWarmingUp(v) && now >= max(monitor, pacing.VerdictWait(v)) {
			return v, now, len(byVersion[true])
		}
	}
}

func TestHealthyVersionsPass(t *testing.T) {
	ok := answers(http.StatusOK)
	same, own, unique := func(*rand.Rand) uint32 { return 0 }, func(*rand.Rand) uint32 { return 1 }, (*rand.Rand).Uint32
	equal := func(s server, alone bool) firstSlot {
		return firstSlot{previous: s, next: s, perSecond: 10, alone: alone}
	}
	declared, migration := equal(warmsUp(70*time.Second, answers(500)), false), equal(warmsUp(70*time.Second, answers(503)), true)
	declared.trial.warmUp, migration.trial.migration = 75*time.Second, 2*time.Minute
	quiet := equal(warmsUp(5*time.Second, answers(503)), false)
	quiet.visitorsLeave = 4 * time.Second
	replay, twoPhases := migration, migration
	replay.alone = false
	twoPhases.next = func(random *rand.Rand, age time.Duration) request {
		if age > 59*time.Second && age < 63*time.Second { // between the migration page and the server
			return request{patience: never, status: brokenConnection}
		}
		return warmsUp(time.Minute, answers(503))(random, age)
	}
	bootsLate := func(_ *rand.Rand, age time.Duration) request {
		return request{max(20*time.Second-age, 10*time.Millisecond), never, http.StatusOK, 0, false}
	}
	slower := func(*rand.Rand, time.Duration) request {
		return request{3 * time.Second, never, http.StatusOK, 0, false}
	}
	for name, s := range map[string]firstSlot{
		"long polls":                     equal(longPolls(1, ok, same), false),
		"long polls of one replica":      equal(longPolls(1, ok, same), true),
		"some long polls":                equal(longPolls(0.3, ok, own), false),
		"long polls on the same path":    equal(longPolls(0.1, ok, same), true),
		"long polls on unique paths":     equal(longPolls(0.5, ok, unique), true),
		"long polls and quick errors":    equal(longPolls(0.7, answers(500), own), false),
		"503 at the start":               equal(warmsUp(25*time.Second, answers(503)), false),
		"503 at the start, one replica":  equal(warmsUp(5*time.Second, answers(503)), true),
		"500 at the start, one replica":  equal(warmsUp(25*time.Second, answers(500)), true),
		"500 at the start":               equal(warmsUp(8*time.Second, answers(500)), false),
		"404 at the start":               equal(warmsUp(8*time.Second, answers(404)), false),
		"accepts before it has booted":   equal(bootsLate, false),
		"a declared start period":        declared,
		"missing files of the old build": {previous: withFiles(ok, ok), next: withFiles(ok, answers(404)), perSecond: 20},
		"a warm-up on a quiet site":      quiet,
		"a log replay beside old tasks":  replay,
		"a migration page that closes":   twoPhases,
		"a migration page":               migration,
		"a slower version":               {previous: ok, next: slower, perSecond: 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(3) {
				if v, at, _ := s.run(seed); isFailed(v) {
					t.Errorf("seed %d: after %s, the verdict is %v", seed, at, v)
				}
			}
		})
	}
}

func TestBadVersionsFailAfterTheirWarmUp(t *testing.T) {
	ok := answers(http.StatusOK)
	flaky := func(random *rand.Rand, age time.Duration) request {
		return answers([]uint32{200, 500}[random.IntN(2)])(random, age)
	}
	stateful := trial{allowance: allowance{migration: 2 * time.Minute}}
	hangsOnItems := func(random *rand.Rand, age time.Duration) request {
		if random.IntN(2) == 0 {
			return request{wait: never, patience: 2 * time.Second, resource: random.Uint32()}
		}
		return ok(random, age)
	}
	for name, tt := range map[string]struct {
		firstSlot
		within      time.Duration
		maxRequests int
	}{
		"500":                      {firstSlot{next: answers(500), perSecond: 20}, 35 * time.Second, 29},
		"500 in a stateful one":    {firstSlot{next: answers(500), perSecond: 5, alone: true, trial: stateful}, 35 * time.Second, 190},
		"404 in a stateful one":    {firstSlot{next: answers(404), perSecond: 5, alone: true, trial: stateful}, 35 * time.Second, 190},
		"502 in a stateful one":    {firstSlot{next: answers(502), perSecond: 5, alone: true, trial: stateful}, 125 * time.Second, 700},
		"502 in the only replica":  {firstSlot{next: answers(502), perSecond: 5, alone: true}, 35 * time.Second, 190},
		"503":                      {firstSlot{next: answers(503), perSecond: 20}, 35 * time.Second, 29},
		"404":                      {firstSlot{next: answers(404), perSecond: 20}, 35 * time.Second, 29},
		"404 for pages and files":  {firstSlot{next: withFiles(answers(404), answers(404)), perSecond: 100}, 45 * time.Second, 1000},
		"every other request":      {firstSlot{next: flaky, perSecond: 20}, 40 * time.Second, 100},
		"hang, patient clients":    {firstSlot{next: hangs(time.Minute), perSecond: 4}, 50 * time.Second, 60},
		"hang, impatient clients":  {firstSlot{next: hangs(1500 * time.Millisecond), perSecond: 8}, 40 * time.Second, 45},
		"hang on new paths":        {firstSlot{next: hangsOnItems, perSecond: 20}, 45 * time.Second, 150},
		"the visitors give up":     {firstSlot{next: answers(500), perSecond: 20, visitorsLeave: 3 * time.Second}, 60 * time.Second, 10},
		"500 after a start period": {firstSlot{next: answers(500), perSecond: 20, trial: trial{allowance: allowance{warmUp: 45 * time.Second}}}, 50 * time.Second, 40},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.previous = ok
			for seed := range uint64(3) {
				if v, at, requests := tt.run(seed); !isFailed(v) || at > tt.within || requests > tt.maxRequests {
					t.Errorf("seed %d: after %s and %d requests, the verdict is %v", seed, at, requests, v)
				}
			}
		})
	}
}

func TestOnlySuccessesEndARegression(t *testing.T) {
	stored := &clusterpb.TrafficVerdict{Result: failed, Requests: 50, Errors: 50, PreviousRequests: 100}
	good, bad := slices.Repeat([]response{{age: time.Second}}, 50), slices.Repeat([]response{{age: time.Second, failed: true}}, 50)
	for name, tt := range map[string]struct {
		next, previous []response
		ends           bool
	}{
		"no visitors":                      {nil, good, false},
		"errors, and the baseline is lost": {bad, nil, false},
		"successes":                        {good, good, true},
		"successes, and no baseline":       {good, nil, true},
	} {
		v := nextAftermath(evidence{next: tt.next, previous: tt.previous, elapsed: time.Hour, sinceStart: time.Hour}, stored, time.Hour)
		if tt.ends && v.GetResult() != passed || !tt.ends && v != nil {
			t.Errorf("%s: the next verdict is %v", name, v)
		}
	}
}

func TestErrorsBeforeTheCompletionStartNoRegression(t *testing.T) {
	good := slices.Repeat([]response{{age: time.Second}}, 50)
	next := slices.Concat(good, slices.Repeat([]response{{age: 8 * time.Second, failed: true}}, 20))
	e := evidence{next: next, previous: good, elapsed: aftermathWindow, sinceStart: aftermathWindow}
	for sinceCompletion, want := range map[time.Duration]bool{5 * time.Second: false, 10 * time.Second: true} {
		if v := nextAftermath(e, &clusterpb.TrafficVerdict{Result: passed}, sinceCompletion); isFailed(v) != want {
			t.Errorf("%s after the completion, the next verdict is %v", sinceCompletion, v)
		}
	}
}

func TestWarmUpAfterTheCompletionStartsNoRegression(t *testing.T) {
	good := slices.Repeat([]response{{age: time.Second}}, 50)
	for name, tt := range map[string]struct {
		status  uint32
		taskAge time.Duration
		starts  bool
	}{
		"503 of a young task": {http.StatusServiceUnavailable, 20 * time.Second, false},
		"503 of an old task":  {http.StatusServiceUnavailable, time.Minute, true},
		"500 of a young task": {http.StatusInternalServerError, 20 * time.Second, true},

		"a young task refuses connections": {0, 20 * time.Second, false},
		"an old task refuses connections":  {0, time.Minute, true},
	} {
		next := slices.Concat(good, slices.Repeat([]response{{age: time.Second, failed: true, status: tt.status}}, 20))
		completed := trial{allowance: allowance{warmUp: guard.DefaultWarmUp}, stored: &clusterpb.TrafficVerdict{Result: passed}, now: time.Unix(1e9, 0)}
		completed.evidence = evidence{next: next, previous: good, elapsed: aftermathWindow, sinceStart: aftermathWindow}
		completed.newestStart = completed.now.Add(-tt.taskAge)
		if v := nextAftermath(completed.withoutWarmUp(), completed.stored, aftermathWindow); isFailed(v) != tt.starts {
			t.Errorf("%s: the next verdict is %v", name, v)
		}
	}
}

func TestFailingVersions(t *testing.T) {
	ok := answers(http.StatusOK)
	failsLately := func(meanwhile server) server {
		return func(random *rand.Rand, at time.Duration) request {
			if at < 20*time.Second {
				return ok(random, at)
			}
			return meanwhile(random, at)
		}
	}
	for name, tt := range map[string]struct {
		server
		failing, hanging bool
	}{
		"healthy":      {ok, false, false},
		"long polls":   {longPolls(1, ok, func(*rand.Rand) uint32 { return 0 }), false, false},
		"a login wall": {answers(401), false, false},
		"recovered":    {warmsUp(28*time.Second, answers(500)), false, false},
		"500":          {failsLately(answers(500)), true, false},
		"a deadlock":   {failsLately(hangs(time.Minute)), true, true},
		"always hung":  {hangs(time.Minute), true, true},
	} {
		var all []sent
		random := rand.New(rand.NewPCG(1, 3))
		for at := time.Duration(0); at < 30*time.Second; at += 250 * time.Millisecond {
			all = append(all, sent{request: tt.server(random, at), at: at})
		}
		status, responses := &clusterpb.UpdateStatus{}, responsesAt(all, 30*time.Second)
		if noteFailingVersions(status, 2, map[uint64][]response{1: responses, 2: responses}); len(status.GetFailingVersions()) > 0 {
			t.Errorf("%s: although the current version is no better, the status is %v", name, status)
		}
		serves := []response{{age: time.Second}}
		noteFailingVersions(status, 2, map[uint64][]response{1: responses, 2: serves})
		if slices.Equal(status.GetFailingVersions(), []uint64{1}) != tt.failing || slices.Equal(status.GetHangingVersions(), []uint64{1}) != tt.hanging {
			t.Errorf("%s: the status is %v", name, status)
		}
		noteFailingVersions(status, 2, map[uint64][]response{1: append(responses, serves...)})
		if len(status.GetFailingVersions())+len(status.GetHangingVersions()) > 0 {
			t.Errorf("%s: after a success, the status is %v", name, status)
		}
	}
}
