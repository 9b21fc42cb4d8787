package suspicion

import (
	"slices"
	"testing"
	"time"
)

// TestVerdicts checks that each rule can fail, and that it spares the requests that it does not cover. The fault lasts
// from 0 s to 60 s, and the cluster has settled at 70 s.
func TestVerdicts(t *testing.T) {
	const victim, peer = "node3", "node1"
	at := func(seconds float64) time.Time {
		return time.Unix(1000, 0).Add(time.Duration(seconds * float64(time.Second)))
	}
	failed := func(seconds float64, node string, via entry, name string, o outcome) sample {
		return sample{target: target{node, via, name}, start: at(seconds), outcome: o}
	}
	answered := func(seconds float64, node, name string, by replica) sample {
		return sample{target: target{node, viaPort, name}, start: at(seconds), outcome: served, by: by}
	}
	v1 := replica{service: elsewhere, node: peer, task: "a", version: oldVersion}
	v2 := replica{service: elsewhere, node: peer, task: "b", version: newVersion}
	successor := replica{service: single, node: peer, task: "c", version: oldVersion}
	slow := answered(20, victim, elsewhere, v1)
	slow.took = 2 * time.Second

	for _, tc := range []struct {
		name    string
		effect  effect
		updated bool
		// The last request is checked.
		requests []sample
		want     rule
	}{
		{name: "a correct response", requests: []sample{answered(20, victim, elsewhere, v1)}},
		{name: "another service", requests: []sample{answered(1, victim, single, v1)}, want: wrongAnswer},
		{name: "a slow response", requests: []sample{slow}, want: serveOrRefuse},
		{name: "a failure just after the repair", requests: []sample{failed(61, peer, viaPort, single, refused)}, want: beforeLimit},
		{name: "a later failure", requests: []sample{failed(62.1, peer, viaPort, single, refused)}, want: afterRepair},
		{name: "an early hang on the victim", requests: []sample{failed(5, victim, viaPort, elsewhere, hung)}, want: keepServing},
		{name: "a hang behind a dead link", effect: linkLost, requests: []sample{failed(20, victim, viaPort, elsewhere, hung)}, want: notPromised},
		{name: "a refusal with a good health URL", want: serveOrRefuse, requests: []sample{
			answered(20, peer, elsewhere, v1), failed(20, victim, viaPort, elsewhere, refused),
		}},
		{name: "a refusal with a failing health URL", want: keepServing, requests: []sample{
			answered(20, peer, elsewhere, v1), failed(20, victim, viaHealth, "", unavailable), failed(20, victim, viaRoute, elsewhere, unavailable),
		}},
		{name: "a peer refuses the single replica", requests: []sample{failed(20, peer, viaPort, single, refused)}, want: singleSuspected},
		{name: "a peer refuses its successor", want: keepServing, requests: []sample{
			answered(30, peer, single, successor), failed(40, peer, viaPort, single, refused),
		}},
		{name: "a peer refuses without a quorum", effect: quorumLost, requests: []sample{failed(5, peer, viaPort, single, refused)}, want: keepServing},
		{name: "the single replica stops first", requests: []sample{failed(61, victim, viaLoopback, single, refused)}, want: successorFirst},
		{name: "the single replica stops second", requests: []sample{
			answered(30, peer, single, successor), failed(61, victim, viaLoopback, single, refused),
		}},
		{name: "an early hang after a power loss", effect: powerLost, requests: []sample{failed(3, peer, viaPort, everywhere, hung)}, want: beforeLimit},
		{name: "a late hang after a power loss", effect: powerLost, requests: []sample{failed(5, peer, viaPort, everywhere, hung)}, want: deadNode},
		{name: "a hang while a link comes up", effect: linkLost, requests: []sample{failed(59.5, peer, viaPort, everywhere, hung)}, want: beforeLimit},
		{name: "a hang while a host boots", effect: powerLost, requests: []sample{failed(59.5, peer, viaPort, everywhere, hung)}, want: deadNode},
		{name: "a failure during an update", updated: true, want: duringChange, requests: []sample{
			answered(31, peer, elsewhere, v2), failed(40, victim, viaPort, elsewhere, hung),
		}},
		{name: "a failure after an update", updated: true, want: serveOrRefuse, requests: []sample{
			answered(31, peer, elsewhere, v2), failed(42, victim, viaPort, elsewhere, hung),
		}},
		{name: "the old version during an update", updated: true, requests: []sample{
			answered(31, peer, elsewhere, v2), answered(35, peer, elsewhere, v1), answered(44, victim, elsewhere, v1),
		}},
		{name: "the old version after an update", updated: true, want: wrongAnswer, requests: []sample{
			answered(31, peer, elsewhere, v2), answered(42, victim, elsewhere, v1),
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			services := []service{{name: elsewhere, version: oldVersion}, {name: single, version: oldVersion}, {name: everywhere, version: oldVersion}}
			r := &record{
				victim: victim, singleTask: "original", effect: tc.effect, before: services, after: slices.Clone(services),
				started: at(0), repaired: at(60), repairTook: time.Second, settled: at(70), samples: tc.requests,
			}
			if tc.updated {
				r.after[0].version = newVersion
				r.changing, r.changeStarted, r.changeEnded = []string{elsewhere}, at(6), at(6.5)
			}
			if got, _ := newJudge(r).check(tc.requests[len(tc.requests)-1]); got != tc.want {
				t.Errorf("the verdict is %q, want %q", got, tc.want)
			}
		})
	}
}
