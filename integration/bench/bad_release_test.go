package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// BenchmarkBadRelease counts the requests that fail when a default update deploys a version that responds with 500. One
// client sends 20 requests a second to three replicas. Every other round kills the leader's daemon at the first failure.
// The client uses the other two nodes, because the proxy of a node without a daemon keeps its last routes.
func BenchmarkBadRelease(b *testing.B) {
	const releases, pausedStatus = 10, 4
	c := fleet.Start(b, 3, 3)
	image, err := pack.Program(b.Context(), pack.DefaultCache(), "faulty:latest", "./integration/faultyserver")
	if err != nil {
		b.Fatal(err)
	}
	c.LoadFile(image)
	failures := make(map[string][]uint64)
	for i := range releases {
		leader, others := leaderOf(b, c)
		user, name := others[0], fmt.Sprint("web", i)
		user.MustMuster("service", "create", "-q", "--name", name, "--replicas=3", "--route=host="+name+".test,port=8080,tls=off", "faulty:latest")
		visitor := load.Start(load.Config{
			URLs: []string{"http://" + name + ".test:80/"}, Dial: fleet.RoundRobin(&c.Clients[0].Namespace, others...), Pause: 48 * time.Millisecond,
		})
		time.Sleep(3 * time.Second)
		user.MustMuster("service", "update", "-d", "--env-add=FAULT=500", name)
		metric, killsLeader := "failures", i%2 == 1
		if killsLeader {
			for start := time.Now(); visitor.SoFar().Failures == 0 && time.Since(start) < fleet.Converge; {
				time.Sleep(5 * time.Millisecond)
			}
			leader.KillDaemon()
			metric = "failures-without-leader"
		}
		if r := user.Muster("service", "wait", name); r.Exit != pausedStatus {
			b.Fatalf("the update ended with status %d:\n%s%s", r.Exit, r.Stdout, r.Stderr)
		}
		time.Sleep(5 * time.Second) // the paused version must not keep failing requests
		result := visitor.Stop()
		b.Log(metric, result)
		failures[metric] = append(failures[metric], result.Failures)
		if killsLeader {
			leader.Start()
			c.AwaitReady(3)
		}
		user.MustMuster("service", "rm", name)
	}
	for metric, counts := range failures {
		slices.Sort(counts)
		b.ReportMetric(float64(counts[len(counts)/2]), metric)
		b.ReportMetric(float64(slices.Max(counts)), metric+"-max")
	}
}
