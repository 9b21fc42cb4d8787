package twins

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/integration/healthy"
)

// deployer brings a deployment to its desired state through one interface. Each method waits for the result.
type deployer interface {
	create(ctx context.Context) error
	update(ctx context.Context) error
	restart(ctx context.Context) error
	scale(ctx context.Context) error
	rotate(ctx context.Context) error
	// rollBack returns to the state after the creation.
	rollBack(ctx context.Context) error
	awaitDrain(ctx context.Context, drain func() (remaining string, err error)) error
	remove(ctx context.Context) error
}

// deployment is one instance of a workload, with its desired state and its clients.
type deployment struct {
	healthy.Workload
	*cluster
	deployer deployer
	guarded  bool
	// id names the deployment's objects, and service is the name of the resulting muster service.
	id, service string
	// dir holds the deployment's files, and is the directory that its replicas lock.
	dir string
	// firstPort is the first of its published ports.
	firstPort int

	// number and secret count the versions and the secrets from 1.
	number, secret, replicas int

	// extraTime extends the timeouts.
	extraTime time.Duration

	interval time.Duration
	clients  map[healthy.Endpoint]*client
}

func (c *cluster) newDeployment(w healthy.Workload, index int, guarded bool) *deployment {
	const portsEach = 20
	d := &deployment{
		Workload: w, cluster: c, guarded: guarded, dir: c.t.TempDir(), number: 1, secret: 1, replicas: w.Replicas,
		id: fmt.Sprintf("guarded%03d", index), firstPort: 10000 + 2*portsEach*index,
		clients: make(map[healthy.Endpoint]*client),
	}
	if !guarded {
		d.id = fmt.Sprintf("twin%03d", index)
		d.firstPort += portsEach
	}
	switch w.Interface {
	case healthy.Service:
		d.deployer, d.service = serviceDeployer{d}, d.id
	case healthy.Stack:
		d.deployer, d.service = stackDeployer{d}, d.id+"_app"
	case healthy.Kubernetes:
		d.deployer, d.service = kubeDeployer{d}, "default_"+d.id
	}
	return d
}

func (d *deployment) version() healthy.Version {
	if d.number == 1 {
		return d.First
	}
	return d.Second()
}

// environment returns the program's variables as KEY=VALUE.
func (d *deployment) environment() []string {
	config, _ := json.Marshal(d.version()) // a Version has only plain fields
	return []string{healthy.NumberVariable + "=" + strconv.Itoa(d.number), healthy.VersionVariable + "=" + string(config)}
}

func (d *deployment) host(e healthy.Endpoint) string { return e.Name + "." + d.id + ".test" }

func (d *deployment) publishedPort(e healthy.Endpoint) int {
	return d.firstPort + slices.IndexFunc(d.Endpoints(), func(other healthy.Endpoint) bool { return other.Name == e.Name })
}

func (d *deployment) needsNetwork() bool {
	return slices.ContainsFunc(d.Endpoints(), func(e healthy.Endpoint) bool { return e.Access == healthy.ByName })
}

func (d *deployment) needsLock() bool {
	listeners := slices.Concat(d.First.Listeners, d.Update.Listeners)
	return slices.ContainsFunc(listeners, func(l healthy.Listener) bool { return l.Locked })
}

// volume returns the name of each replica's volume.
func (d *deployment) volume() string {
	if d.Replicas == 1 {
		return d.id
	}
	return d.id + "-{{.Task.Slot}}"
}

// awaitDrain waits for the drain that all deployments share, and for the deployment's new tasks.
func (d *deployment) awaitDrain(ctx context.Context, drain func() (remaining string, err error)) error {
	remaining, err := drain()
	if err != nil {
		return err
	}
	if strings.Contains(remaining, d.id) {
		return fmt.Errorf("tasks remain on the drained nodes:\n%s", remaining)
	}
	return d.muster(ctx, "service", "wait", "--quiet", d.service)
}

// describe returns the tasks and their diagnosis, for the report of a failure.
func (d *deployment) describe() string {
	tasks, _ := d.manager.MusterCommand(d.t.Context(), "service", "ps", "--no-trunc", d.service).CombinedOutput()
	why, _ := d.manager.MusterCommand(d.t.Context(), "service", "why", d.service).CombinedOutput()
	return string(tasks) + string(why)
}

func transport(e healthy.Endpoint) string {
	if e.Protocol == healthy.UDP {
		return "udp"
	}
	return "tcp"
}

// checkTarget returns the kind and the argument of a check, as the flags and the Compose keys have them.
func checkTarget(check healthy.Check) (kind, target string) {
	switch port := strconv.Itoa(check.Port); check.Protocol {
	case healthy.GRPC:
		return "grpc", port
	case healthy.TCP:
		return "tcp", port
	default:
		return "http", port + healthy.HealthPath
	}
}

// startPeriod returns the start period of a check.
func startPeriod(check healthy.Check) string { return cmp.Or(check.StartPeriod, time.Minute).String() }

// when returns the items if the condition holds.
func when(condition bool, items ...string) []string {
	if !condition {
		return nil
	}
	return items
}

// list returns a YAML sequence.
func list(items []string) string { return "[" + strings.Join(items, ", ") + "]" }
