package schedules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

var releaseActions = []action{
	{"deploy a good release", 6, canDeploy, func(o *operator) { o.deploy(works) }},
	{"deploy a bad release", 7, canDeployBad, func(o *operator) { o.deploy(pick(o.rand, []quality{crashes, unhealthy, missing})) }},
	{"deploy a release that crashes later", 2, canDeployBad, func(o *operator) { o.deploy(crashesLater) }},
	{"roll back", 8, func(o *operator) bool { return canDeploy(o) && qualityOf(o.web.fallback) == works }, (*operator).rollBack},
	{"scale", 4, func(o *operator) bool { return canDeploy(o) && !o.web.broken }, (*operator).scale},
}

func canDeploy(o *operator) bool    { return len(o.workers.where((*host).takesTasks)) > 0 }
func canDeployBad(o *operator) bool { return canDeploy(o) && qualityOf(o.web.image) == works }

// quality is the behavior of a release, and the suffix of its image.
type quality string

const (
	works        quality = "works"
	crashes      quality = "crashes"
	crashesLater quality = "crashes-later"
	unhealthy    quality = "unhealthy"
	missing      quality = "missing"

	// startupTime is how long a release takes to respond to requests.
	startupTime = 2 * time.Second
)

// The exit statuses of a failed rollout.
const statusRolledBack, statusPaused = 3, 4

func qualityOf(image string) quality {
	_, q, _ := strings.Cut(image, "-")
	return quality(q)
}

func responds(image string, uptime time.Duration) bool {
	return qualityOf(image) == "" || qualityOf(image) != unhealthy && uptime >= startupTime
}

// website is the expected state of the service web.
type website struct {
	// image is the last release that was rolled out completely. fallback is the release that a rollback restores, or
	// empty if that is unknown.
	image, fallback string
	replicas        int
	// broken is true if the service's spec is a bad release, or its rollout is paused.
	broken, paused bool
	// overlaps is true if a new task starts before the old one stops. canaries is true if an update starts with canaries.
	overlaps, canaries bool
	builds             int
}

// build returns the image of a new release.
func (o *operator) build(q quality) string {
	b := executortest.Behaviour{
		HealthyAfter: startupTime, StopDelay: time.Second, Exit: executor.Exit{Code: 1},
		Health: &clusterpb.HealthCheck{Test: []string{"CMD", "check"}},
	}
	switch q {
	case crashes:
		b.ExitAfter = startupTime + 2*time.Second
	case crashesLater:
		b.ExitAfter = time.Minute
	case unhealthy:
		b.HealthyAfter = 1000 * 24 * time.Hour
	case missing:
		b.PrepareErr = errors.New("no such image")
	case works:
	}
	o.web.builds++
	image := fmt.Sprintf("web:%d-%s", o.web.builds, q)
	o.cluster.Script(image, b)
	return image
}

func (o *operator) createWebsite(options string) {
	strategy := pick(o.rand, []string{
		"", "", "--update-order start-first --rollback-order start-first",
		"--update-canary 1 --update-promote auto", "--update-canary 4 --update-promote auto",
	})
	o.web.image, o.web.replicas, o.web.overlaps = o.build(works), 2, strings.Contains(strategy, "start-first")
	o.web.canaries = strings.Contains(strategy, "canary")
	o.must("service create -q --name web --replicas 2 -p %d:80 --health-start-period 10s --health-start-interval 1s --update-progress-deadline 30s %s %s %s",
		ports["web"], strategy, options, o.web.image)
}

// expectNoFailedRequest returns a function that checks the requests to web since this call. It has no effect unless the
// cluster is healthy and web has a replica to spare.
func (o *operator) expectNoFailedRequest() func() {
	start, applies := time.Now(), o.allOnline() && !o.web.broken && (o.web.replicas > 1 || o.web.overlaps)
	return func() {
		failures, _ := o.traffic.history("web")
		if i := slices.IndexFunc(failures, func(p period) bool { return p.start.After(start) }); i >= 0 && applies && !o.interrupted {
			o.report(violation(errDisrupted, "requests to web failed from %s", failures[i].start.Format(time.TimeOnly)))
		}
	}
}

func (o *operator) deploy(q quality) {
	image, before := o.build(q), o.web
	o.traffic.takeFewest()
	onFailure := pick(o.rand, []string{"pause", "rollback"})
	if q == works {
		defer o.expectNoFailedRequest()()
	}
	out := o.risk(10*time.Second, "service update -q --update-failure-action %s --image %s web", onFailure, image)
	status := o.awaitRollout(out, image)
	switch status {
	case 0:
		o.web.image, o.web.fallback, o.web.broken, o.web.paused = image, before.image, q != works, false
	case statusRolledBack:
		o.reach(rolledBack)
		o.web.fallback, o.web.broken, o.web.paused = "", qualityOf(before.image) != works, false
	case statusPaused:
		o.reach(rolloutPaused)
		o.web.fallback, o.web.broken, o.web.paused = before.image, true, true
	}
	if !o.interrupted && o.allOnline() && !before.broken && q != crashesLater {
		o.checkPace(before, image)
	}
	switch {
	case q == works:
		o.succeeded(out)
		o.expectServing(out)
	case q == crashesLater:
		if status == 0 && o.rand.IntN(2) == 0 {
			o.await(func() error { return o.expectFinding("web") })
		}
	case q == crashes && o.interrupted: // a silent node cannot report a crash within the monitor period
	case status == 0:
		o.report(violation(errNotDone, "the rollout of %s has completed", image))
	case o.interrupted:
	case (onFailure == "rollback" || o.web.canaries) != (status == statusRolledBack):
		o.report(violation(errNotDone, "the rollout of %s has ignored its failure action", image))
	default:
		o.await(func() error { return o.expectFinding("web") })
	}
}

// checkPace checks that a rollout has taken at most one replica out of service, and none if its tasks overlap.
func (o *operator) checkPace(before website, image string) {
	want := before.replicas - 1
	if before.overlaps || before.canaries && qualityOf(image) != works {
		want = before.replicas
	}
	if got := o.traffic.takeFewest(); got < want {
		o.report(violation(errDisrupted, "the rollout of %s left %d of %d replicas", image, got, before.replicas))
	}
}

// awaitRollout returns the exit status that a rollout deserves, even if its command was interrupted. The status is 1 if
// the command has changed nothing.
func (o *operator) awaitRollout(out cluster.Output, image string) (status int) {
	if !o.interrupted {
		return out.Status
	}
	o.await(func() error {
		got, err := controlpb.NewServiceServiceClient(o.api()).GetService(o.ctx, &controlpb.GetServiceRequest{Service: "web"})
		svc := got.GetService()
		isImage := func(r *clusterpb.SpecRecord) bool { return pod.Main(r.GetSpec().GetTask()).GetImage() == image }
		switch state := svc.GetUpdate().GetState(); {
		case err != nil || rollout.IsUnderWay(state):
			return violation(errNotDone, "the rollout does not end: %v, %v", svc.GetUpdate(), err)
		case pod.Main(svc.GetSpec().GetTask()).GetImage() == image && !rollout.IsPaused(state):
			status = 0
		case pod.Main(svc.GetSpec().GetTask()).GetImage() != image && !slices.ContainsFunc(svc.GetHistory(), isImage):
			status = 1
		case rollout.IsPaused(state):
			status = statusPaused
		default:
			status = statusRolledBack
		}
		return nil
	})
	if out.Status == 0 && status != 0 {
		o.report(violation(errNotDone, "the rollout of %s has failed", image))
	}
	return status
}

func (o *operator) rollBack() {
	defer o.expectNoFailedRequest()()
	out := o.muster("service rollback -q web")
	o.succeeded(out)
	o.web.image, o.web.fallback, o.web.broken, o.web.paused = o.web.fallback, "", false, false
	o.readReplicas()
	o.expectServing(out)
}

// readReplicas adopts the replica count of the spec that a rollback has restored.
func (o *operator) readReplicas() {
	got, err := controlpb.NewServiceServiceClient(o.api()).GetService(o.ctx, &controlpb.GetServiceRequest{Service: "web"})
	if err != nil {
		o.report(violation(errRefused, "inspect web: %v", err))
	}
	o.web.replicas = int(got.GetService().GetSpec().GetReplicated().GetReplicas())
}

func (o *operator) scale() {
	defer o.expectNoFailedRequest()()
	o.web.replicas = 1 + (o.web.replicas+o.rand.IntN(3))%4
	out := o.muster("service scale web=%d", o.web.replicas)
	o.succeeded(out)
	o.expectServing(out)
}

// expectServing checks web at the instant at which a command has succeeded.
func (o *operator) expectServing(out cluster.Output) {
	if out.Status == 0 && !o.interrupted {
		o.report(o.checkServing("web", o.web.image, o.web.replicas))
	}
}

// checkServing checks that every node routes to exactly these replicas.
func (o *operator) checkServing(service, image string, replicas int) error {
	for node, got := range o.traffic.request(service) {
		if !slices.Equal(got, slices.Repeat([]string{image}, replicas)) {
			return violation(errNotDone, "the responses of %s through %s are %q, want %d of %s", service, node, got, replicas, image)
		}
	}
	return nil
}

func (o *operator) webCanRun() bool { return !o.web.broken && canDeploy(o) }

// checkServices checks that each service serves unless it has a reason not to.
func (o *operator) checkServices() error {
	if o.webCanRun() {
		if err := o.checkServing("web", o.web.image, o.web.replicas); err != nil {
			return err
		}
	}
	if o.databaseCanRun() {
		return o.checkServing("db", "postgres", 1)
	}
	return nil
}

// api returns a connection to any manager that is online.
func (o *operator) api() grpc.ClientConnInterface {
	return o.cluster.On(pick(o.rand, o.managers.where((*host).isOnline)).Node)
}
