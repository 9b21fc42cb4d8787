package rollouts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// faultyImage contains the program faultyserver.
const faultyImage = "faulty:latest"

// appRelease is a version of faultyserver, in terms that every interface can express. Empty fields keep their defaults.
type appRelease struct {
	version string
	// fault and after are the program's variables.
	fault, after string
	image        string
	command      string
	user         string
	// limit and reservation are amounts of memory in MiB.
	limit, reservation int
	zone               string
	// bind is a host directory to mount.
	bind string
	// checkedPort is the port of a TCP health check.
	checkedPort int
	// metrics opens a second port. The application then publishes both ports instead of having a route.
	metrics bool
	// patient is set if the clients wait as long as browsers do.
	patient bool
}

func (r appRelease) environment() []string {
	return []string{"VERSION=" + r.version, "FAULT=" + r.fault, "AFTER=" + r.after, fmt.Sprint("METRICS=", r.metrics)}
}

// deployer deploys an application of three replicas with a route to NAME.test through one interface, with default flags.
type deployer interface {
	// create returns once the release serves.
	create(r appRelease)
	// update returns the command that deploys a release and waits for the result.
	update(ctx context.Context, r appRelease) *exec.Cmd
	rollBack()
	remove()
}

// application is what the deployers have in common.
type application struct {
	t       *testing.T
	manager *nodes.Node
	name    string
	// port, if set, replaces the route. It is the published main port, and the next one is the metrics port.
	port int
}

func (a application) mainPort() string { return fmt.Sprint(a.port, ":8080") }

func (a application) metricsPort() string { return fmt.Sprint(a.port+1, ":9090") }

func (a application) mustRun(cmd *exec.Cmd) {
	a.t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		a.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

func (a application) muster(args ...string) {
	a.t.Helper()
	a.mustRun(a.manager.MusterCommand(context.Background(), args...))
}

// when returns the lines if the value is set.
func when[T comparable](value T, lines ...string) []string {
	if value == *new(T) {
		return nil
	}
	return lines
}

type serviceDeployer struct{ application }

func (d serviceDeployer) create(r appRelease) {
	args := []string{"service", "create", "--name", d.name, "--replicas=3", "--env=VERSION=" + r.version}
	d.muster(slices.Concat(args, when(r.metrics, "--env=METRICS=true"),
		when(d.port == 0, "--route=host="+d.name+".test,port=8080,tls=off"),
		when(d.port, "--publish="+d.mainPort(), "--publish="+d.metricsPort()), []string{faultyImage})...)
}

// updateFlags returns the arguments that muster and docker have in common.
func (d serviceDeployer) updateFlags(r appRelease) []string {
	args := []string{"service", "update"}
	for _, variable := range r.environment() {
		args = append(args, "--env-add="+variable)
	}
	return slices.Concat(args,
		when(r.image, "--image="+r.image), when(r.command, "--entrypoint="+r.command), when(r.user, "--user="+r.user),
		when(r.limit, fmt.Sprintf("--limit-memory=%dm", r.limit)), when(r.reservation, fmt.Sprintf("--reserve-memory=%dm", r.reservation)),
		when(r.zone, "--constraint-add=node.labels.zone=="+r.zone), when(r.bind, "--mount-add=type=bind,dst=/data,src="+r.bind))
}

func (d serviceDeployer) update(ctx context.Context, r appRelease) *exec.Cmd {
	check := when(r.checkedPort, fmt.Sprint("--health-tcp=", r.checkedPort), "--health-interval=1s")
	return d.manager.MusterCommand(ctx, slices.Concat(d.updateFlags(r), check, []string{d.name})...)
}

func (d serviceDeployer) rollBack() { d.muster("service", "rollback", d.name) }

func (d serviceDeployer) remove() { d.muster("service", "rm", d.name) }

// engineDeployer updates a service with Docker's CLI. muster creates the service, because Docker has no routes.
type engineDeployer struct {
	serviceDeployer
	docker dockercli.Client
}

func (d engineDeployer) update(ctx context.Context, r appRelease) *exec.Cmd {
	// The image has no shell, so every check of Docker's CLI fails.
	check := when(r.checkedPort, "--health-cmd=true", "--health-interval=1s")
	return d.docker.Command(ctx, dockercli.Program(d.t), slices.Concat(d.updateFlags(r), check, []string{d.name})...)
}

func (d engineDeployer) rollBack() { d.docker.Must(d.t, "service", "rollback", d.name) }

type stackDeployer struct{ application }

func (d stackDeployer) create(r appRelease) { d.mustRun(d.update(context.Background(), r)) }

func (d stackDeployer) update(ctx context.Context, r appRelease) *exec.Cmd {
	lines := slices.Concat(
		when(r.bind, "x-muster: {host: ["+r.bind+"]}"),
		[]string{"services:", "  web:", "    image: " + cmp.Or(r.image, faultyImage), "    environment: " + string(story.Try(json.Marshal(r.environment())).Must(d.t))},
		when(r.command, "    entrypoint: ["+r.command+"]"), when(r.user, "    user: "+r.user),
		when(r.bind, "    volumes: [{type: bind, target: /data, source: "+r.bind+"}]"),
		when(r.checkedPort, "    healthcheck: {test: [CMD, /missing], interval: 1s}"),
		when(d.port == 0, "    x-muster:", "      routes: [{host: "+d.name+".test, port: 8080, tls: 'off'}]"),
		when(d.port, "    ports: ['"+d.mainPort()+"', '"+d.metricsPort()+"']"),
		[]string{"    deploy:", "      replicas: 3"},
		when(r.limit, fmt.Sprintf("      resources: {limits: {memory: %dM}}", r.limit)),
		when(r.reservation, fmt.Sprintf("      resources: {reservations: {memory: %dM}}", r.reservation)),
		when(r.zone, "      placement: {constraints: [node.labels.zone=="+r.zone+"]}"))
	path := filepath.Join(d.t.TempDir(), "compose.yaml")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		d.t.Fatal(err)
	}
	return d.manager.MusterCommand(ctx, "stack", "deploy", "-c", path, d.name)
}

func (d stackDeployer) rollBack() { d.muster("stack", "rollback", d.name) }

func (d stackDeployer) remove() { d.muster("stack", "rm", d.name) }

type kubeDeployer struct {
	application
	kubectl *kubectl.Client
}

func (d kubeDeployer) create(r appRelease) {
	d.kubectl.Apply(strings.ReplaceAll(d.frontend(), "NAME", d.name))
	d.mustRun(d.update(context.Background(), r))
}

// frontend returns the objects through which clients reach the application NAME.
func (d kubeDeployer) frontend() string {
	if d.port != 0 {
		return fmt.Sprintf(`apiVersion: v1
kind: Service
metadata: {name: NAME}
spec:
  type: LoadBalancer
  selector: {app: NAME}
  ports: [{name: web, port: %d, targetPort: 8080}, {name: metrics, port: %d, targetPort: 9090}]
`, d.port, d.port+1)
	}
	return `{apiVersion: v1, kind: Service, metadata: {name: NAME}, spec: {selector: {app: NAME}, ports: [{port: 80, targetPort: 8080}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: NAME}
spec:
  rules: [{host: NAME.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: NAME, port: {number: 80}}}}]}}]
`
}

func (d kubeDeployer) update(ctx context.Context, r appRelease) *exec.Cmd {
	var variables []string
	for _, variable := range r.environment() {
		name, value, _ := strings.Cut(variable, "=")
		variables = append(variables, fmt.Sprintf("{name: %s, value: %q}", name, value))
	}
	container := slices.Concat(
		[]string{"name: app", "image: '" + cmp.Or(r.image, faultyImage) + "'", "imagePullPolicy: IfNotPresent", "env: [" + strings.Join(variables, ", ") + "]"},
		when(r.command, "command: ["+r.command+"]"), when(r.user, "securityContext: {runAsNonRoot: true}"),
		when(r.limit, fmt.Sprintf("resources: {limits: {memory: %dMi}}", r.limit)),
		when(r.reservation, fmt.Sprintf("resources: {requests: {memory: %dMi}}", r.reservation)),
		when(r.bind, "volumeMounts: [{name: data, mountPath: /data}]"),
		when(r.checkedPort, fmt.Sprintf("readinessProbe: {tcpSocket: {port: %d}, periodSeconds: 1}", r.checkedPort)))
	podSpec := slices.Concat([]string{"containers: [{" + strings.Join(container, ", ") + "}]"},
		when(r.zone, "nodeSelector: {zone: "+r.zone+"}"), when(r.bind, "volumes: [{name: data, hostPath: {type: Directory, path: "+r.bind+"}}]"))
	d.kubectl.Apply(fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  replicas: 3
  selector: {matchLabels: {app: %[1]s}}
  template: {metadata: {labels: {app: %[1]s}}, spec: {%[2]s}}
`, d.name, strings.Join(podSpec, ", ")))
	return d.kubectl.Command(ctx, "kubectl", "rollout", "status", "deployment/"+d.name)
}

func (d kubeDeployer) rollBack() {
	d.kubectl.Must("rollout", "undo", "deployment/"+d.name)
	d.kubectl.Must("rollout", "status", "deployment/"+d.name, kubeuser.Timeout)
}

func (d kubeDeployer) remove() {
	d.kubectl.Must(slices.Concat([]string{"delete", "deployment/" + d.name, "service/" + d.name}, when(d.port == 0, "ingress/"+d.name))...)
}
