package routetraffic

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/route/requesthistory"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

const served, failed = requesthistory.Served, requesthistory.Failed

// site is a route whose requests arrive at random nodes.
type site struct {
	*testing.T
	*rand.Rand
	world   *controltest.World
	route   *clusterpb.HostRoute
	proxies []*requesthistory.History
	// gap is the mean time between two visits, and visitors is the number of their addresses.
	gap      time.Duration
	visitors int
	// recent has the requests of the last 30 s, for the counters that a proxy reports with its history.
	recent []pastRequest
}

type pastRequest struct {
	at     time.Time
	result requesthistory.Result
}

// forEachSite runs a test on random sites that have served their visitors for a while.
func forEachSite(t *testing.T, test func(*site)) {
	t.Helper()
	first, count := rand.Uint64N(1_000_000), uint64(25)
	if seed, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64); err == nil {
		first, count = seed, 1
	}
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint("MUSTER_TEST_SEED=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, seed)
				for i := range 30 * len(s.proxies) {
					s.send(i%s.visitors, "/", served)
				}
				time.Sleep(time.Hour)
				test(s)
			})
		})
	}
}

func newSite(t *testing.T, seed uint64) *site {
	t.Helper()
	s := &site{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), world: controltest.New(t)}
	s.world.Put("web", func(web *clusterpb.ServiceSpec) {
		web.Routes = []*clusterpb.Route{{Host: "shop.test", Port: 80, Tls: clusterpb.Route_TLS_OFF}}
	})
	s.route = Routes(s.world.State, s.world.Service("web"))[0]
	s.gap = []time.Duration{time.Second, 3300 * time.Millisecond, 10 * time.Second, time.Minute, time.Hour}[s.IntN(5)]
	s.visitors = []int{1, 2, 20}[s.IntN(3)]
	for range 1 + s.IntN(3) {
		s.proxies = append(s.proxies, requesthistory.New())
	}
	return s
}

func (s *site) send(client int, path string, result requesthistory.Result) {
	s.sendThrough(s.proxies[s.IntN(len(s.proxies))], client, path, result)
}

func (s *site) sendThrough(proxy *requesthistory.History, client int, path string, result requesthistory.Result) {
	time.Sleep(time.Millisecond)
	addr := netip.AddrFrom4([4]byte{10, 0, byte(client >> 8), byte(client)})
	proxy.Add(requesthistory.Request{Client: addr, Method: http.MethodGet, Path: path, Result: result})
	for len(s.recent) > 0 && time.Since(s.recent[0].at) > 30*time.Second {
		s.recent = s.recent[1:]
	}
	s.recent = append(s.recent, pastRequest{time.Now(), result})
}

func (s *site) pause() { time.Sleep(s.gap/2 + time.Duration(s.Int64N(int64(s.gap)))) }

func (s *site) visit(result requesthistory.Result) {
	s.pause()
	s.send(s.IntN(s.visitors), "/", result)
}

// visitFor repeats a step at least n times, and for at least the given time.
func (s *site) visitFor(n int, d time.Duration, step func(i int)) {
	for i, start := 0, time.Now(); i < n || time.Since(start) < d; i++ {
		step(i)
	}
}

func (s *site) measure() Traffic {
	recent := new(routestatspb.Outcomes)
	for _, r := range s.recent {
		switch {
		case time.Since(r.at) > 30*time.Second:
		case r.result <= requesthistory.Rejected:
			recent.Served++
		default:
			recent.Failed++
		}
	}
	traffic := newTraffic()
	for _, p := range s.proxies {
		if h := p.Report(); h != nil {
			traffic.add(&routestatspb.RouteTraffic{Host: "shop.test", Path: "/", OwnerId: s.route.GetOwnerId(), History: h, Recent: recent, Counts: &routestatspb.Counts{}})
			recent = nil
		}
	}
	return traffic
}

func (s *site) expectFailing(want bool, when string) {
	s.Helper()
	traffic, st := s.measure(), s.world.State
	if traffic.IsFailing(st, s.route, time.Now()) != want {
		s.Fatalf("%s, with %d visitors every %s on %d nodes: failure %v, streak %+v, rise %+v", when, s.visitors, s.gap, len(s.proxies),
			traffic.Failure(st, s.route, time.Now()), traffic.Streak(st, s.route, time.Now()), traffic.Rise(st, s.route))
	}
}

func TestOutageLastsUntilASuccessAtAnyRate(t *testing.T) {
	forEachSite(t, func(s *site) {
		st, start := s.world.State, time.Now()
		s.visitFor(7, 5*time.Minute, func(int) { s.visit(failed) })
		for range 5 {
			traffic := s.measure()
			if streak := traffic.Streak(st, s.route, time.Now()); streak == nil || !streak.IsOutage || traffic.HasRecovered(st, s.route, start, false) {
				s.Fatalf("with a visit every %s: got the streak %+v", s.gap, streak)
			}
			time.Sleep(time.Duration(s.Int64N(int64(3 * time.Hour))))
			s.send(1000, "/.env", requesthistory.Rejected)
			s.send(0, "/", requesthistory.Maintenance)
		}
		time.Sleep(time.Minute)
		s.visit(served)
		s.expectFailing(false, "after a success")
		if !s.measure().HasRecovered(st, s.route, start, false) {
			s.Error("a success is not a recovery")
		}
	})
}

// A failure counts if its proxy has served the path or the client. Any other one looks like a scanner's.
func TestLastingRiseIsReportedUntilItIsOver(t *testing.T) {
	t.Run("a page that used to work", func(t *testing.T) {
		forEachSite(t, func(s *site) {
			for _, p := range s.proxies {
				s.sendThrough(p, 0, "/checkout", served)
			}
			s.expectRise(func(client int) {
				s.visit(served)
				s.pause()
				s.send(client, "/checkout", failed)
			})
		})
	})
	t.Run("a page that has never worked", func(t *testing.T) {
		forEachSite(t, func(s *site) {
			s.expectRise(func(client int) {
				p := s.proxies[s.IntN(len(s.proxies))]
				s.pause()
				s.sendThrough(p, client, "/", served)
				s.pause()
				s.sendThrough(p, client, "/checkout", failed)
			})
		})
	})
}

// expectRise alternates a success with a purchase, which has one success and one failure. The visitors take
// turns, because the failures of a single client do not count.
func (s *site) expectRise(purchase func(client int)) {
	st, start := s.world.State, time.Now()
	s.visitFor(12, 8*time.Minute, func(i int) {
		s.visit(served)
		purchase(i % s.visitors)
	})
	if traffic := s.measure(); traffic.Streak(st, s.route, time.Now()) != nil || traffic.HasRecovered(st, s.route, start, true) {
		s.Error("a third of the requests is an outage, or a recovery")
	}
	s.expectFailing(true, "with a third of errors")
	s.visitFor(30, 2*time.Minute, func(int) { s.visit(served) })
	s.expectFailing(false, "after the errors")
	if !s.measure().HasRecovered(st, s.route, start, true) {
		s.Error("the rise never ends")
	}
}

func TestHarmlessRequestsAreNoFailure(t *testing.T) {
	for name, step := range map[string]func(s *site, i int){
		"slow scanners": func(s *site, i int) {
			time.Sleep(20 * time.Second)
			s.send(1000+i, fmt.Sprint("/junk", i%7), failed)
		},
		"scanners that load the home page": func(s *site, i int) {
			time.Sleep(time.Minute)
			s.send(1000+i, "/", served)
			for n := range 40 {
				s.send(1000+i, fmt.Sprint("/junk", n), failed)
			}
		},
		"a maintenance page":     func(s *site, _ int) { s.visit(requesthistory.Maintenance) },
		"a broken client, alone": func(s *site, _ int) { time.Sleep(s.gap); s.send(1000, "/", failed) },
		"a broken client among visitors": func(s *site, _ int) {
			s.visit(served)
			s.send(1000, "/", failed)
			s.send(1000, "/", failed)
		},
		"rare errors": func(s *site, i int) {
			s.visit(map[bool]requesthistory.Result{true: failed, false: served}[i%12 == 0])
		},
		"a restart": func(s *site, i int) {
			s.visit(map[bool]requesthistory.Result{true: requesthistory.Unreachable, false: served}[i < 4])
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSite(t, func(s *site) {
				s.visitFor(60, 7*time.Minute, func(i int) {
					step(s, i)
					s.expectFailing(false, fmt.Sprint("at step ", i))
				})
			})
		})
	}
}

func TestSuccessesOnAnOlderNodeRefuteAStreak(t *testing.T) {
	forEachSite(t, func(s *site) {
		s.visitFor(7, 5*time.Minute, func(int) { s.visit(failed) })
		traffic := s.measure()
		counts := &routestatspb.Counts{Outcomes: &routestatspb.Outcomes{Served: 1}}
		traffic.addHistory(&routestatspb.RouteTraffic{Host: "shop.test", Path: "/", OwnerId: s.route.GetOwnerId(), Counts: counts})
		if streak := traffic.Streak(s.world.State, s.route, time.Now()); streak != nil {
			s.Errorf("got %+v", streak)
		}
	})
}

func TestRouteWithoutARecordedSuccessIsAnOutageOnlyAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		time.Sleep(time.Until(s.world.Now))
		s.gap = time.Minute
		for _, isRestarted := range []bool{false, true} {
			s.proxies = []*requesthistory.History{requesthistory.New()}
			s.visitFor(7, 5*time.Minute, func(int) { s.visit(failed) })
			if streak := s.measure().Streak(s.world.State, s.route, time.Now()); streak == nil || streak.IsOutage != isRestarted {
				t.Errorf("restarted: %t; got %+v", isRestarted, streak)
			}
		}
	})
}
