package bench

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/pack"
)

// webSpec publishes its port in host mode, because Swarm's routing mesh needs IPVS, which not every kernel has. The
// monitor period is not zero, because Swarm would replace zero with its default.
func webSpec(replicas uint64, env ...string) swarm.ServiceSpec {
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "web"},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "nginx:latest", Env: env}},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
		UpdateConfig: &swarm.UpdateConfig{Parallelism: 10, Monitor: time.Millisecond},
		EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishMode: swarm.PortConfigPublishModeHost}}},
	}
}

// BenchmarkSwarm sends the same Engine API requests to three muster nodes and to three Docker Swarm nodes. For exec,
// each system uses its own CLI.
func BenchmarkSwarm(b *testing.B) {
	programs := map[string]string{"muster": filepath.Join(needs.Runtime(b, "muster"), "muster"), "swarm": debianDocker(b)}
	theirs, ours := startSwarm(b, 3), startMuster(b, 3)
	theirs.load(b, pack.Nginx("nginx:latest"))
	ours.load(b, pack.Nginx("nginx:latest"))
	onFirstNode := func(b *testing.B, c engineCluster, spec swarm.ServiceSpec) swarm.ServiceSpec {
		b.Helper()
		id := dockerOn(b, c.Nodes[0], "info", "--format", "{{.Swarm.NodeID}}")
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==" + id}}
		return spec
	}
	var results []result
	run := func(name string, phases []result, round func(*testing.B, engineCluster, stopwatch)) {
		b.Run(name, func(b *testing.B) {
			on := func(c engineCluster) contender {
				return contender{c.name, func(measure stopwatch) { round(b, c, measure) }}
			}
			took := compare(b, rounds, on(theirs), on(ours))
			for _, r := range phases {
				r.ours, r.theirs = median(took[ours.name][r.phase]), median(took[theirs.name][r.phase])
				b.ReportMetric(r.ratio(), r.phase+"-ratio")
				results = append(results, r)
			}
		})
	}

	run("Thirty", []result{{phase: "create", title: "Create 30 replicas"}, {phase: "update", title: "Update 30, ten at a time"}},
		func(b *testing.B, c engineCluster, measure stopwatch) {
			b.Helper()
			var s swarm.Service
			measure("create", func() { s = c.create(b, webSpec(30)) })
			measure("update", func() { c.update(b, s, webSpec(30, "UPDATED=1")) })
			c.remove(b, s, 60)
		})
	run("Hundred", []result{{phase: "create", title: "100 tasks on one node"}}, func(b *testing.B, c engineCluster, measure stopwatch) {
		b.Helper()
		var s swarm.Service
		spec := onFirstNode(b, c, webSpec(100))
		measure("create", func() { s = c.create(b, spec) })
		c.remove(b, s, 100)
	})
	run("Exec", []result{{phase: "exec", title: "exec TASK true"}}, func(b *testing.B, c engineCluster, measure stopwatch) {
		b.Helper()
		s, first := c.create(b, onFirstNode(b, c, webSpec(1))), c.Nodes[0]
		cli := dockercli.WithPath(b, engineSocket(first)).With("MUSTER_HOST=unix://" + first.Socket())
		task := dockerOn(b, first, "ps", "--format", "{{.Names}}")
		for range 11 {
			measure("exec", func() { cli.Run(b, programs[c.name], "exec", task, "true") })
		}
		c.remove(b, s, 1)
	})

	for _, r := range results {
		b.Logf("%-26s muster %8s, Swarm %8s: %.2f×", r.title, r.ours.Round(time.Millisecond), r.theirs.Round(time.Millisecond), r.ratio())
	}
}

// result holds the median times of one phase on muster and on Swarm.
type result struct {
	phase, title string
	ours, theirs time.Duration
}

func (r result) ratio() float64 { return r.ours.Seconds() / r.theirs.Seconds() }
