package cluster

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/dispatcher/plan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	trafficpb "github.com/muster/muster/proto/traffic/v1"
	"github.com/muster/muster/raftstore/state"
)

// keptResponses is the number of responses that a proxy keeps for each version of a service.
const keptResponses = 512

// Responses stands for the samples of a node's proxy. Like the proxy, it outlives the daemon.
type Responses struct {
	mu       sync.Mutex
	recorded map[serviceVersion][]response // oldest first
}

type serviceVersion struct {
	serviceID   string
	specVersion uint64
}

type response struct {
	at           time.Time
	client, port uint32
	status       int
}

// Record adds the response of a task to a client's request.
func (r *Responses) Record(t *clusterpb.Task, client uint32, failed bool) {
	status := http.StatusOK
	if failed {
		status = http.StatusInternalServerError
	}
	r.add(t, response{client: client, status: status})
}

// add records a response. Its status is 0 if the connection has failed.
func (r *Responses) add(t *clusterpb.Task, one response) {
	one.at = time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recorded == nil {
		r.recorded = make(map[serviceVersion][]response)
	}
	version := serviceVersion{t.GetServiceId(), t.GetSpecVersion()}
	list := append(r.recorded[version], one)
	r.recorded[version] = list[max(0, len(list)-keptResponses):]
}

// sample implements node.Machine's Responses.
func (r *Responses) sample(_ context.Context, serviceID string) (samples []*trafficpb.Sample, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for version, list := range r.recorded {
		if version.serviceID != serviceID {
			continue
		}
		for _, one := range list {
			samples = append(samples, &trafficpb.Sample{
				SpecVersion: version.specVersion, AgeMillis: uint32(time.Since(one.at).Milliseconds()), Client: one.client,
				Failed: one.status == 0 || one.status >= http.StatusInternalServerError,
				Status: uint32(one.status), Port: one.port, Rejected: one.status == http.StatusNotFound,
			})
		}
	}
	return samples, nil
}

// Request sends a request through a node's proxy to the first route of a host, and returns the status. The request's
// number selects the endpoint. Like the proxy, it tries the other endpoints if the connection fails.
func Request(entry *Node, host string, number int) (status int) {
	st := entry.cluster.State()
	h, ok := st.Host(host)
	if !ok {
		return http.StatusNotFound
	}
	endpoints := plan.RouteEndpoints(st, h.GetRoutes()[0])
	if len(endpoints) == 0 {
		return http.StatusServiceUnavailable
	}
	for i := range endpoints {
		e := endpoints[(number+i)%len(endpoints)]
		c, ok := reachableContainer(entry.cluster, e.GetTaskId())
		if ok && c.Listens(uint16(e.GetTarget())) {
			status = c.respond(uint16(e.GetTarget()), number)
			entry.Responses.add(c.Task, response{port: e.GetTarget(), status: status})
			return status
		}
	}
	e := endpoints[number%len(endpoints)]
	t, _ := st.Task(e.GetTaskId())
	entry.Responses.add(t, response{port: e.GetTarget()})
	return http.StatusBadGateway
}

// respond returns the status of a request. If the variable UPSTREAM has a value such as "shop_api:80", the container forwards
// the request to that service's VIP, like nginx. If REQUIRES names a job, it fails once that job has completed a run of
// another image tag, like an old version on a new schema. The upstream responds with 404 unless its PREFIX is the container's
// UPSTREAM_PREFIX.
func (c Container) respond(port uint16, number int) int {
	status, st := c.Status(port), c.node.cluster.State()
	if migration, ok := st.ServiceByName(c.variable("REQUIRES")); ok {
		_, tag, _ := strings.Cut(pod.Main(c.Task.GetSpec()).GetImage(), ":")
		isOther := !strings.HasSuffix(pod.Main(migration.GetSpec().GetTask()).GetImage(), ":"+tag)
		if isOther && job.Current(migration.GetJob()).GetState() == job.Completed {
			return http.StatusInternalServerError
		}
	}
	name, portText, forwards := strings.Cut(c.variable("UPSTREAM"), ":")
	if status != http.StatusOK || !forwards {
		return status
	}
	upstream, _ := st.ServiceByName(name)
	target, _ := strconv.ParseUint(portText, 10, 16)
	taskIDs := c.node.Kernel.endpointsOf(upstream, st)
	if len(taskIDs) == 0 {
		return http.StatusBadGateway
	}
	next, ok := reachableContainer(c.node.cluster, taskIDs[number/2%len(taskIDs)]) // not in step with the proxy's choice
	if !ok || !next.Listens(uint16(target)) {
		return http.StatusBadGateway
	}
	if next.variable("PREFIX") != c.variable("UPSTREAM_PREFIX") {
		return http.StatusNotFound
	}
	return next.respond(uint16(target), number)
}

// endpointsOf returns the sorted IDs of the tasks to which the kernel sends the connections to a service's VIPs.
func (k *Kernel) endpointsOf(svc *clusterpb.Service, st *state.State) (taskIDs []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var addresses []string
	for _, s := range k.services {
		for _, addr := range s.Endpoints {
			addresses = append(addresses, addr.String())
		}
	}
	isEndpoint := func(a *clusterpb.Attachment) bool {
		return slices.ContainsFunc(a.GetAddresses(), func(address string) bool { return slices.Contains(addresses, address) })
	}
	for t := range st.TasksOf(svc.GetId()) {
		if slices.ContainsFunc(t.GetAttachments(), isEndpoint) {
			taskIDs = append(taskIDs, t.GetId())
		}
	}
	slices.Sort(taskIDs)
	return taskIDs
}

// reachableContainer returns a task's container, if it runs on a host that is not isolated.
func reachableContainer(c *Cluster, taskID string) (Container, bool) {
	for _, n := range c.Nodes {
		if run := n.starts.latest(taskID); run.Task != nil && slices.Contains(n.Runtime.Running(), taskID) {
			return run, !c.network.isIsolated(n.Name)
		}
	}
	return Container{}, false
}
