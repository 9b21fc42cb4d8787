package services

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor/executortest"
)

// TestSeededModel applies random user operations and host faults, and keeps a model of the expected services. The
// harness checks every intermediate state. At the end, once all hosts are healthy, the cluster must match the
// model. MUSTER_TEST_STEPS lengthens the run, and MUSTER_TEST_SEED repeats an earlier run.
func TestSeededModel(t *testing.T) {
	steps := 60
	if n, err := strconv.Atoi(os.Getenv("MUSTER_TEST_STEPS")); err == nil {
		steps = n
	}
	for _, seed := range scenario.Seeds(t, 5) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 3, Workers: 4, Mixed: true, Seed: seed}, func(ctx context.Context, c *cluster.Cluster) {
				for i := range 3 {
					c.Script(fmt.Sprint("v", i+1), scenario.SlowImage())
					c.Script(fmt.Sprint("job", i+1), executortest.Behaviour{ExitAfter: time.Duration(i+1) * time.Second})
				}
				m := &model{Cluster: c, t: t, ctx: ctx, r: scenario.Random(seed, 1), services: make(map[string]want), networks: make(map[string]bool)}
				jobModel{m}.schedule()
				for range steps {
					m.step()
					if t.Failed() {
						return
					}
				}
				m.converge()
				checkPreemptions(c)
			})
		})
	}
}

// model is the expected state of the cluster.
type model struct {
	*cluster.Cluster
	t   *testing.T
	ctx context.Context
	r   *rand.Rand

	services map[string]want
	networks map[string]bool // existing networks
	// failedManager is the manager that is down or partitioned. At most one of the three managers fails at a time.
	failedManager *cluster.Node
}

// want is the expected state of a service.
type want struct {
	replicas uint32
	image    string
	port     uint32 // 0 if no port is published
	networks string // names, in order
	global   bool   // one task per node; all nodes are healthy in the end
	job      bool   // replicas is the number of completions
	pod      bool   // with an init container and a sidecar
	paused   bool   // paused to zero replicas
}

// step performs one random operation.
func (m *model) step() {
	m.t.Helper()
	jobs := jobModel{m}
	things := []func() string{
		m.create, m.create, m.scale, m.scale, m.update, m.update, m.remove, m.restart,
		func() string { return preemptByPriority(m) }, func() string { return rebalance(m) },
		m.drain, m.activate, m.activate, m.crash, m.powerOff, m.isolate, m.repair, m.repair, m.repair,
		m.disruptManager, m.disruptManager, m.endTask, m.addNetwork, m.removeNetwork, m.connect,
		m.togglePod, m.togglePod, m.failReadiness,
		jobs.run, jobs.pause, jobs.depend, stackModel{m}.step, stackModel{m}.step,
	}
	desc := things[m.r.IntN(len(things))]()
	if desc != "" {
		m.t.Logf("%v %s", time.Now().Format("15:04:05.000"), desc)
	}
	time.Sleep(time.Duration(m.r.ExpFloat64() * float64(time.Second)))
}

// name returns the name of a service that may or may not exist.
func (m *model) name() string { return fmt.Sprintf("s%d", m.r.IntN(5)) }

// accept fails the test unless err is nil or of an expected kind. It reports whether err is nil.
func (m *model) accept(desc string, err error, kinds ...func(error) bool) bool {
	m.t.Helper()
	if err != nil && !slices.ContainsFunc(kinds, func(is func(error) bool) bool { return is(err) }) {
		m.t.Errorf("%s: %v", desc, err)
	}
	return err == nil
}

func (m *model) create() string {
	name, w := m.name(), want{replicas: uint32(m.r.IntN(7)), image: "v1", networks: m.someNetworks()}
	order := clusterpb.UpdateConfig_Order(m.r.IntN(3))
	if m.r.IntN(2) == 0 {
		w.port = uint32(8000 + m.r.IntN(4))
	}
	switch m.r.IntN(6) {
	case 0:
		w.global, w.replicas = true, uint32(len(m.Nodes))
	case 1:
		w.job, w.image = true, "job1"
	}
	resp, err := scenario.Services(m.Control()).CreateService(m.ctx, &controlpb.CreateServiceRequest{Spec: cluster.Spec(name, w.replicas, func(s *clusterpb.ServiceSpec) {
		s.Update = &clusterpb.UpdateConfig{Order: order, Monitor: scenario.Seconds(float64(m.r.IntN(2))), FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE}
		if w.port != 0 {
			scenario.WithPublishedPort(w.port)(s)
		}
		scenario.InNetworks(w.networks)(s)
		scenario.ReserveCores(modelCores)(s)
		pod.Main(s.Task).DrainTimeout = scenario.Seconds(1)
		s.Task.Restart = &clusterpb.RestartPolicy{Delay: scenario.Seconds(1)}
		pod.Main(s.Task).Image = w.image
		switch {
		case w.global:
			asGlobal(s)
		case w.job:
			s.Update = nil
			asJob(w.replicas, 3)(s)
		}
	})})
	desc := fmt.Sprintf("create %s %+v %s", name, w, order)
	ok := m.accept(desc, err, errdefs.IsAlreadyExists)
	if _, exists := m.services[name]; exists && ok {
		m.t.Errorf("created %s (%s) twice", name, resp.GetService().GetId())
	}
	if ok {
		m.services[name] = w
	}
	return desc
}

func (m *model) scale() string {
	name, n := m.name(), uint32(m.r.IntN(7))
	desc := fmt.Sprintf("scale %s to %d", name, n)
	_, err := scenario.Services(m.Control()).ScaleService(m.ctx, &controlpb.ScaleServiceRequest{Service: name, Replicas: n})
	if m.services[name].global {
		if !errdefs.IsInvalidArgument(err) {
			m.t.Errorf("%s on a global service: %v, want invalid argument", desc, err)
		}
		return desc
	}
	m.changed(desc, name, err, func(w *want) { w.replicas = n })
	return desc
}

func (m *model) update() string {
	name, image := m.name(), fmt.Sprint("v", 1+m.r.IntN(3))
	if m.services[name].job {
		image = strings.Replace(image, "v", "job", 1)
	}
	desc := fmt.Sprintf("update %s to %s", name, image)
	get, err := scenario.Services(m.Control()).GetService(m.ctx, &controlpb.GetServiceRequest{Service: name})
	if err == nil {
		next := get.GetService().GetSpec()
		pod.Main(next.Task).Image = image
		_, err = scenario.Services(m.Control()).UpdateService(m.ctx, &controlpb.UpdateServiceRequest{Service: name, Spec: next, Version: get.GetService().GetVersion()})
	}
	m.changed(desc, name, err, func(w *want) { w.image = image })
	return desc
}

func (m *model) remove() string {
	name := m.name()
	desc := "remove " + name
	_, err := scenario.Services(m.Control()).RemoveService(m.ctx, &controlpb.RemoveServiceRequest{Service: name})
	m.changed(desc, name, err, func(*want) {})
	delete(m.services, name)
	return desc
}

func (m *model) restart() string {
	name := m.name()
	desc := "restart " + name
	_, err := scenario.Services(m.Control()).ControlRollout(m.ctx, &controlpb.ControlRolloutRequest{Service: name, Action: controlpb.ControlRolloutRequest_ACTION_RESTART})
	m.changed(desc, name, err, func(*want) {})
	return desc
}

// changed records a change, which may fail only if the service does not exist.
func (m *model) changed(desc, name string, err error, edit func(*want)) {
	m.t.Helper()
	w, exists := m.services[name]
	if !exists {
		if !errdefs.IsNotFound(err) {
			m.t.Errorf("%s on a missing service: %v, want not found", desc, err)
		}
		return
	}
	if m.accept(desc, err) {
		edit(&w)
		m.services[name] = w
	}
}

// node returns a random node whose name starts with prefix.
func (m *model) node(prefix string) *cluster.Node {
	var all []*cluster.Node
	for _, n := range m.Nodes {
		if n.Name[0] == prefix[0] {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, func(a, b *cluster.Node) int { return int(a.Name[1]) - int(b.Name[1]) })
	return all[m.r.IntN(len(all))]
}

func (m *model) drain() string {
	n := m.node("w")
	scenario.SetAvailability(m.ctx, m.t, m.Cluster, n.Name, clusterpb.NodeSpec_AVAILABILITY_DRAIN)
	return "drain " + n.Name
}

func (m *model) activate() string {
	n := m.node("w")
	scenario.SetAvailability(m.ctx, m.t, m.Cluster, n.Name, clusterpb.NodeSpec_AVAILABILITY_ACTIVE)
	return "activate " + n.Name
}

func (m *model) crash() string {
	n := m.node("w")
	m.Crash(n)
	return "crash " + n.Name
}

func (m *model) powerOff() string {
	n := m.node("w")
	m.PowerOff(n)
	return "power off " + n.Name
}

func (m *model) isolate() string {
	n := m.node("w")
	m.Isolate(n)
	return "isolate " + n.Name
}

// repair restores a worker or the failed manager.
func (m *model) repair() string {
	n := m.node("w")
	if m.failedManager != nil && m.r.IntN(2) == 0 {
		n, m.failedManager = m.failedManager, nil
	}
	m.Restart(n)
	return "repair " + n.Name
}

// disruptManager disrupts the leader or another manager.
func (m *model) disruptManager() string {
	if m.failedManager != nil {
		m.Restart(m.failedManager)
		m.failedManager = nil
	}
	n := m.Leader()
	if m.r.IntN(4) == 0 {
		n = m.node("m")
	}
	switch m.r.IntN(4) {
	case 0:
		m.TransferLeadership(m.ctx)
		return "transfer leadership"
	case 1:
		m.StopGracefully(n)
		m.Restart(n)
		return "restart the daemon of " + n.Name
	case 2:
		m.failedManager = n
		m.Crash(n)
		return "crash " + n.Name
	default:
		m.failedManager = n
		m.Isolate(n)
		return "isolate " + n.Name
	}
}

// endTask makes a process exit on its own, as if from a bug.
func (m *model) endTask() string {
	n := m.node("w")
	running := n.Runtime.Running()
	if len(running) == 0 {
		return ""
	}
	id := running[m.r.IntN(len(running))]
	n.Runtime.End(id, scenario.Exit(int32(m.r.IntN(2))))
	return fmt.Sprintf("end task %s on %s", id, n.Name)
}

// converge restores every host and compares the cluster with the model.
func (m *model) converge() {
	m.t.Helper()
	for _, n := range m.Nodes {
		m.Restart(n)
		if n.Name[0] == 'w' {
			scenario.SetAvailability(m.ctx, m.t, m.Cluster, n.Name, clusterpb.NodeSpec_AVAILABILITY_ACTIVE)
		}
	}
	jobModel{m}.end()
	var diff string
	m.Within(30*time.Minute, "the cluster to match the model", func() bool {
		diff = cmp.Diff(m.services, m.seen(), cmp.AllowUnexported(want{}))
		if diff != "" {
			time.Sleep(5 * time.Second)
		}
		return diff == ""
	})
	time.Sleep(time.Minute)
	if diff := cmp.Diff(m.services, m.seen(), cmp.AllowUnexported(want{})); diff != "" {
		m.t.Errorf("services after convergence (-want +got):\n%s", diff)
	}
	m.compareNodes()
	stackModel{m}.checkNoRemovedObjects()
	checkPodOrder(m.t, m.Cluster)
}

// seen returns the observed state of each service.
func (m *model) seen() map[string]want {
	s, seen := m.State(), make(map[string]want)
	for svc := range s.Services() {
		w := want{image: pod.Main(svc.GetSpec().GetTask()).GetImage(), networks: specNetworks(svc), global: svc.GetSpec().GetGlobal() != nil, job: spec.IsJob(svc.GetSpec())}
		w.pod = pod.Several(svc.GetSpec().GetTask())
		for _, p := range svc.GetPorts() {
			w.port = p.GetPublished()
		}
		if w.job {
			w.replicas = uint32(len(completedSlots(s, svc)))
		}
		for t := range s.TasksOf(svc.GetId()) {
			switch {
			case lifecycle.Serving(t) && pod.Main(t.GetSpec()).GetImage() == w.image && taskNetworks(s, t) == w.networks:
				w.replicas++
			case !lifecycle.Ended(t.GetStatus().GetState()):
				w.replicas += 1000 // force a mismatch for an unexpected task
			}
		}
		if st := svc.GetUpdate().GetState(); st != 0 && st != scenario.Completed {
			w.image += " in " + st.String()
		}
		seen[svc.GetSpec().GetName()] = w
	}
	return seen
}

// compareNodes compares containers and meshes with the serving tasks.
func (m *model) compareNodes() {
	m.t.Helper()
	s := m.State()
	for _, n := range m.Nodes {
		var serving []string
		for t := range s.TasksOn(n.ID) {
			if lifecycle.Serving(t) {
				serving = append(serving, runningContainerIDs(t)...)
			}
		}
		slices.Sort(serving)
		if running := n.Runtime.Running(); !slices.Equal(serving, running) {
			m.t.Errorf("%s: want tasks %v running, got %v", n.Name, serving, running)
		}
		m.compareNames(s, n)
		for t := range s.Tasks() {
			if len(t.GetPorts()) == 0 || len(network.Answering(t.GetAttachments())) == 0 {
				continue
			}
			if routed := n.Kernel.LeadsTo(netip.MustParseAddr(network.Answering(t.GetAttachments())[0])); lifecycle.Serving(t) && !routed {
				m.t.Errorf("the mesh on %s does not route to %s", n.Name, cluster.Line(t))
			}
		}
	}
}
