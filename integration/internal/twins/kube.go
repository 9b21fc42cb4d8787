package twins

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/integration/healthy"
)

// kubeDeployer applies a Deployment with kubectl. Each secret has its own name, as with Kustomize's generator.
type kubeDeployer struct{ *deployment }

func (d kubeDeployer) create(ctx context.Context) error { return d.update(ctx) }
func (d kubeDeployer) scale(ctx context.Context) error  { return d.update(ctx) }
func (d kubeDeployer) rotate(ctx context.Context) error { return d.update(ctx) }

func (d kubeDeployer) update(ctx context.Context) error {
	if err := d.apply(ctx, d.deploymentObject()); err != nil {
		return err
	}
	return d.rollout(ctx, "status")
}

func (d kubeDeployer) restart(ctx context.Context) error {
	if err := d.rollout(ctx, "restart"); err != nil {
		return err
	}
	return d.rollout(ctx, "status")
}

// rollBack first restores the Services and the Ingress, which are not part of a revision.
func (d kubeDeployer) rollBack(ctx context.Context) error {
	if err := d.apply(ctx); err != nil {
		return err
	}
	if err := d.rollout(ctx, "undo", "--to-revision=1"); err != nil {
		return err
	}
	return d.rollout(ctx, "status")
}

func (d kubeDeployer) remove(ctx context.Context) error {
	return run(d.kubectl.Command(ctx, "kubectl", "delete", "deployment/"+d.id), "")
}

func (d kubeDeployer) rollout(ctx context.Context, args ...string) error {
	args = slices.Concat([]string{"rollout"}, args, []string{"deployment/" + d.id})
	return run(d.kubectl.Command(ctx, "kubectl", args...), "")
}

// apply applies the Secret, the objects of the endpoints and the given objects. It deletes those of former endpoints.
func (d kubeDeployer) apply(ctx context.Context, objects ...string) error {
	data := fmt.Sprintf("stringData: {%s: '%d'}", path.Base(healthy.SecretFile), d.secret)
	secret := d.object("v1", "Secret", d.secretName(), data)
	manifest := strings.Join(slices.Concat([]string{secret}, d.endpointObjects(), objects), "\n---\n")
	return run(d.kubectl.Command(ctx, "kubectl", "apply", "--filename=-", "--validate=false", "--prune", "--selector=app="+d.id,
		"--prune-allowlist=core/v1/Service", "--prune-allowlist=networking.k8s.io/v1/Ingress"), manifest)
}

func (d kubeDeployer) secretName() string { return d.id + "-" + strconv.Itoa(d.secret) }

func (d kubeDeployer) object(apiVersion, kind, name, body string) string {
	annotations := when(kind == "Deployment" && !d.guarded, "muster.kubernetes.io/update-traffic-check: 'false'")
	return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s, labels: {app: %s}, annotations: %s}, %s}",
		apiVersion, kind, name, d.id, mapping(annotations), body)
}

func mapping(entries ...[]string) string {
	return "{" + strings.Join(slices.Concat(entries...), ", ") + "}"
}

// endpointObjects returns a Service for each endpoint, and an Ingress for each routed one.
func (d kubeDeployer) endpointObjects() (objects []string) {
	for _, e := range d.version().Offered() {
		name, port, kind := d.id+"-"+e.Name, d.publishedPort(e), "LoadBalancer"
		if e.Access == healthy.Routed {
			kind = "ClusterIP"
			backend := fmt.Sprintf("{service: {name: %s, port: {number: %d}}}", name, port)
			rule := fmt.Sprintf("{host: %s, http: {paths: [{path: /, pathType: Prefix, backend: %s}]}}", d.host(e), backend)
			objects = append(objects, d.object("networking.k8s.io/v1", "Ingress", name, "spec: {rules: ["+rule+"]}"))
		}
		objects = append(objects, d.object("v1", "Service", name,
			fmt.Sprintf("spec: {type: %s, selector: {app: %s}, ports: [{port: %d, targetPort: %d, protocol: %s}]}",
				kind, d.id, port, e.Port, strings.ToUpper(transport(e)))))
	}
	return objects
}

func (d kubeDeployer) deploymentObject() string {
	var variables []string
	for _, variable := range d.environment() {
		name, value, _ := strings.Cut(variable, "=")
		variables = append(variables, fmt.Sprintf("{name: %s, value: %q}", name, value))
	}
	volumes := []string{"{name: secret, secret: {secretName: " + d.secretName() + "}}"}
	mounts := []string{"{name: secret, mountPath: " + path.Dir(healthy.SecretFile) + "}"}
	if d.needsLock() {
		volumes = append(volumes, "{name: lock, hostPath: {path: '"+d.dir+"'}}")
		mounts = append(mounts, "{name: lock, readOnly: true, mountPath: "+healthy.LockDir+"}")
	}
	check := d.version().Check
	container := mapping(
		[]string{"name: app", "image: '" + image + "'", "imagePullPolicy: IfNotPresent"},
		[]string{"env: " + list(variables), "volumeMounts: " + list(mounts)},
		when(check.Readiness, "readinessProbe: {periodSeconds: 2, "+probeAction(check)+"}"),
		when(check.Port != 0 && !check.Readiness, "livenessProbe: {failureThreshold: 6, "+probeAction(check)+"}"))
	pod := fmt.Sprintf("{containers: [%s], volumes: %s}", container, list(volumes))
	template := fmt.Sprintf("{metadata: {labels: {app: %s}}, spec: %s}", d.id, pod)
	return d.object("apps/v1", "Deployment", d.id, "spec: "+mapping(
		[]string{"replicas: " + strconv.Itoa(d.replicas), "selector: {matchLabels: {app: " + d.id + "}}", "template: " + template},
		when(d.Order == "stop-first", "strategy: {type: Recreate}")))
}

func probeAction(check healthy.Check) string {
	switch check.Protocol {
	case healthy.GRPC:
		return fmt.Sprintf("grpc: {port: %d}", check.Port)
	case healthy.TCP:
		return fmt.Sprintf("tcpSocket: {port: %d}", check.Port)
	default:
		return fmt.Sprintf("httpGet: {port: %d, path: %s}", check.Port, healthy.HealthPath)
	}
}
