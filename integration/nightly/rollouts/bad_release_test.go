package rollouts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// badRelease is a kind of bad release.
type badRelease struct {
	name string
	appRelease
	// evidence matches what muster reports as the cause.
	evidence string
}

const (
	crashEvidence    = `exit status \d|crash-loop`
	listenerEvidence = `listen(ing)? on 8080/tcp|but not on 8080/tcp|no connections on 8080/tcp`
	trafficEvidence  = `the new version failed \d+ of \d+ requests|route-failing`
)

// lateOnset is the start of the faults that no monitor period can see.
const lateOnset = 20 * time.Second

var badReleases = []badRelease{
	{"crashes", appRelease{fault: "crash"}, crashEvidence},
	{"exits with 0", appRelease{fault: "exit"}, crashEvidence},
	{"crashes after a second", appRelease{fault: "crash", after: "1s"}, crashEvidence},
	{"crashes at a request", appRelease{fault: "crash-on-request"}, crashEvidence},
	{"runs out of memory", appRelease{fault: "leak", limit: 32}, `OOM|out of memory`},
	{"has no such command", appRelease{command: "/missing"}, `no such file`},
	{"has no such user", appRelease{user: "stranger"}, `stranger|root`},
	{"has no such directory", appRelease{bind: "/srv/missing"}, `/srv/missing`},
	{"has no such image", appRelease{image: "127.0.0.1:1/app:2"}, `127\.0\.0\.1:1`},
	{"fits no zone", appRelease{zone: "typo"}, `constraints not satisfied|selectors not matched`},
	{"fits no memory", appRelease{reservation: 512 << 10}, `insufficient memory`},
	{"fails its check", appRelease{checkedPort: 9}, `unhealthy|not ready`},
	{"never listens", appRelease{fault: "deaf"}, listenerEvidence},
	{"listens on another port", appRelease{fault: "other-port"}, listenerEvidence},
	{"listens on localhost", appRelease{fault: "localhost"}, listenerEvidence},
	{"closes its port", appRelease{fault: "deaf", after: "300ms"}, listenerEvidence},
	{"responds with 500", appRelease{fault: "500"}, trafficEvidence},
	{"fails every other request", appRelease{fault: "flaky"}, trafficEvidence},
	{"responds with 404", appRelease{fault: "404"}, trafficEvidence},
	{"resets connections", appRelease{fault: "reset"}, trafficEvidence},
	{"speaks another protocol", appRelease{fault: "garbage"}, trafficEvidence},
	{"hangs", appRelease{fault: "hang"}, trafficEvidence},
	{"crashes later", appRelease{fault: "crash", after: lateOnset.String()}, crashEvidence},
	{"responds with 500 later", appRelease{fault: "500", after: lateOnset.String()}, trafficEvidence},
	{"closes its port later", appRelease{fault: "deaf", after: lateOnset.String()}, listenerEvidence},
	{"hangs while clients wait", appRelease{fault: "hang", patient: true}, trafficEvidence},
	{"redirects to itself", appRelease{fault: "redirect"}, trafficEvidence},
	{"opens only its metrics port", appRelease{fault: "deaf", metrics: true}, listenerEvidence},
}

// TestBadReleases deploys each kind of bad release through each interface, under load and with default flags. The
// rollout must stop while old replicas serve. If it completes, a finding must name the fault within a minute. A
// rollback must then restore all replicas.
func TestBadReleases(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1, kubectl.Flag)
	c.LoadFile(story.Try(pack.Program(t.Context(), pack.DefaultCache(), faultyImage, "./integration/faultyserver")).Must(t))
	kubeconfig := string(story.Try(os.ReadFile(kubectl.New(t, c.Nodes[0]).Config)).Must(t)) // concurrent logins would conflict
	interfaces := []struct {
		name string
		open func(application) deployer
	}{
		{"service", func(a application) deployer { return serviceDeployer{a} }},
		{"stack", func(a application) deployer { return stackDeployer{a} }},
		{"docker", func(a application) deployer {
			return engineDeployer{serviceDeployer{a}, dockerrack.Client(a.t, a.manager)}
		}},
		{"kubectl", func(a application) deployer {
			return kubeDeployer{a, kubectl.FromConfig(a.t, &a.manager.Namespace, kubeconfig)}
		}},
	}
	for i, bad := range badReleases {
		for j, through := range interfaces {
			t.Run(bad.name+"/"+through.name, func(t *testing.T) {
				t.Parallel()
				app := application{t: t, manager: c.Nodes[0], name: fmt.Sprintf("%s%02d", through.name, i)}
				if bad.metrics {
					app.port = 10000 + 2*(i*len(interfaces)+j)
				}
				releaseTrial{app, through.open(app), fleet.RoundRobin(&c.Clients[0].Namespace, c.Nodes...)}.run(bad)
			})
		}
	}
}

// releaseTrial is one bad release of one application.
type releaseTrial struct {
	application
	deployer
	dial fleet.Dialer
}

func (r releaseTrial) run(bad badRelease) {
	r.create(appRelease{version: "1", metrics: bad.metrics})
	defer r.remove()
	r.awaitOldVersion(time.Second)
	// Requests that hang must not keep the clients from sending others.
	clients := load.Config{URLs: []string{r.url()}, Dial: r.dial, Clients: 20, Pause: time.Second, Timeout: 1500 * time.Millisecond}
	if bad.patient {
		clients.Interval, clients.Timeout = 200*time.Millisecond, time.Minute
	}
	visitors := load.Start(clients)
	defer visitors.Stop()

	ctx, interrupt := context.WithCancel(r.t.Context())
	defer interrupt()
	bad.version = "2"
	cmd, ended := r.update(ctx, bad.appRelease), make(chan nodes.Result, 1)
	go func() {
		result, _ := r.manager.Run(cmd) // a command that cannot run has no evidence
		ended <- result
	}()
	result, finished := r.awaitEvidence(bad.evidence, ended)
	// The rollout may still complete, if the evidence is about a fault that shows only later.
	completed := finished && result.Exit == 0
	if completed && (bad.patient || bad.metrics) {
		r.t.Errorf("the rollout has replaced every working replica:\n%s%s", result.Stdout, result.Stderr)
	}
	if late := bad.after == lateOnset.String(); late || completed {
		r.t.Logf("the command ended: %t, with status %d", finished, result.Exit)
		r.awaitFinding(bad.evidence)
	} else {
		r.awaitOldVersion(6 * time.Second) // longer than a monitor period, so the rollout has really stopped
	}
	if interrupt(); !finished {
		<-ended
	}
	if r.hasNewSpec() {
		r.rollBack()
	}
	r.awaitOldVersion(time.Second)
	nodes.Eventually(r.t, "three replicas", fleet.Converge, func() error {
		if replicas := r.query("service", "ls", "--format", "{{.Name}} {{.Replicas}}"); !strings.Contains(replicas, " 3/3") {
			return errors.New(replicas)
		}
		return nil
	})
}

func (r releaseTrial) url() string {
	return fmt.Sprintf("http://%s.test:%d/", r.name, cmp.Or(r.port, 80))
}

// query returns the lines of a command's output that name the application.
func (r releaseTrial) query(args ...string) (lines string) {
	time.Sleep(500 * time.Millisecond) // polling must leave CPU time for the nodes
	for line := range strings.Lines(r.manager.Muster(args...).Stdout) {
		if strings.Contains(line, r.name) {
			lines += line
		}
	}
	return lines
}

func (r releaseTrial) service() string {
	return strings.TrimSpace(r.query("service", "ls", "--format", "{{.Name}}"))
}

// hasNewSpec reports whether the release was accepted at all.
func (r releaseTrial) hasNewSpec() bool {
	return strings.Contains(r.manager.Muster("service", "inspect", r.service()).Stdout, "VERSION=2")
}

// awaitEvidence waits until the command or the cluster reports the cause, or the command succeeds.
func (r releaseTrial) awaitEvidence(evidence string, ended <-chan nodes.Result) (result nodes.Result, finished bool) {
	service := r.service()
	nodes.Eventually(r.t, "a report of "+evidence, fleet.Converge, func() error {
		time.Sleep(time.Second)
		why := r.manager.Muster("service", "why", service).Stdout
		tasks := r.manager.Muster("service", "ps", "--no-trunc", service).Stdout
		select {
		case result = <-ended:
			finished = true
		default:
		}
		if reports := why + tasks + result.Stdout + result.Stderr; !regexp.MustCompile(evidence).MatchString(reports) && (!finished || result.Exit != 0) {
			return errors.New(reports)
		}
		return nil
	})
	return result, finished
}

func (r releaseTrial) awaitFinding(evidence string) {
	nodes.Eventually(r.t, "a finding about "+evidence, lateOnset+time.Minute, func() error {
		if found := r.query("findings", "--format", "json"); !regexp.MustCompile(evidence).MatchString(found) {
			return fmt.Errorf("the findings are %q", found)
		}
		return nil
	})
}

// awaitOldVersion waits until the first version serves every request through every node, for the given time.
func (r releaseTrial) awaitOldVersion(period time.Duration) {
	const requests = 30
	client := &http.Client{Transport: &http.Transport{DialContext: r.dial, DisableKeepAlives: true}, Timeout: 5 * time.Second}
	nodes.Eventually(r.t, "version 1 to serve", fleet.Converge, func() error {
		for range requests {
			time.Sleep(period / requests)
			response, err := client.Get(r.url())
			if err != nil {
				return err
			}
			body, err := io.ReadAll(response.Body)
			if err := errors.Join(err, response.Body.Close()); err != nil {
				return err
			}
			if string(body) != "1\n" {
				return fmt.Errorf("%s: %q", response.Status, body)
			}
		}
		return nil
	})
}
