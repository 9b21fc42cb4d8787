package twins

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/muster/muster/integration/healthy"
)

// serviceDeployer uses the service commands.
type serviceDeployer struct{ *deployment }

func secretFlag(name string) string {
	return "--secret=source=" + name + ",target=" + healthy.SecretFile
}

func (d serviceDeployer) create(ctx context.Context) error {
	if err := d.writeSecret(ctx, "create"); err != nil {
		return err
	}
	return d.muster(ctx, slices.Concat(
		[]string{"service", "create", "--name=" + d.id, secretFlag(d.id)},
		when(d.replicas == 0, "--mode=global"),
		when(d.replicas > 0, "--replicas="+strconv.Itoa(d.replicas)),
		when(!d.guarded, "--update-traffic-check=false"),
		when(d.Order != "", "--update-order="+d.Order),
		when(d.AllAtOnce, "--update-parallelism=0"),
		when(d.Delay > 0, "--update-delay="+d.Delay.String()),
		when(d.Volume, "--mount=src="+d.volume()+",dst="+healthy.DataDir),
		when(d.RollsBack, "--update-failure-action=rollback"),
		when(d.needsNetwork(), "--network="+network),
		when(d.needsLock(), "--mount=type=bind,readonly,src="+d.dir+",dst="+healthy.LockDir),
		d.versionFlags("", d.First.Offered()),
		[]string{image})...)
}

func (d serviceDeployer) update(ctx context.Context) error {
	args := []string{"service", "update"}
	before, after := d.First.Offered(), d.Second().Offered()
	for _, e := range without(before, after) {
		args = slices.Concat(args,
			when(e.Access == healthy.Routed, "--route-rm="+d.host(e)),
			when(e.Access == healthy.Published, fmt.Sprintf("--publish-rm=%d/%s", e.Port, transport(e))))
	}
	return d.muster(ctx, slices.Concat(args, d.versionFlags("-add", without(after, before)), []string{d.id})...)
}

func without(endpoints, others []healthy.Endpoint) []healthy.Endpoint {
	return slices.DeleteFunc(slices.Clone(endpoints), func(e healthy.Endpoint) bool { return slices.Contains(others, e) })
}

// versionFlags sets the variables and the check, and adds endpoints. The suffix is that of the repeatable flags.
func (d serviceDeployer) versionFlags(suffix string, endpoints []healthy.Endpoint) (flags []string) {
	for _, variable := range d.environment() {
		flags = append(flags, "--env"+suffix+"="+variable)
	}
	for _, e := range endpoints {
		route := fmt.Sprintf("--route%s=host=%s,port=%d,tls=off", suffix, d.host(e), e.Port)
		publish := fmt.Sprintf("--publish%s=%d:%d/%s", suffix, d.publishedPort(e), e.Port, transport(e))
		flags = slices.Concat(flags, when(e.Access == healthy.Routed, route), when(e.Access == healthy.Published, publish))
	}
	check, prefix := d.version().Check, "--health-"
	if check.Readiness {
		prefix = "--readiness-"
	}
	kind, target := checkTarget(check)
	return append(flags, when(check.Port != 0, prefix+kind+"="+target, prefix+"start-period="+startPeriod(check), prefix+"start-interval=1s")...)
}

func (d serviceDeployer) restart(ctx context.Context) error {
	return d.muster(ctx, "service", "restart", d.id)
}

func (d serviceDeployer) scale(ctx context.Context) error {
	return d.muster(ctx, "service", "scale", d.id+"="+strconv.Itoa(d.replicas))
}

func (d serviceDeployer) rotate(ctx context.Context) error {
	if err := d.writeSecret(ctx, "update"); err != nil {
		return err
	}
	return d.muster(ctx, "service", "wait", d.id)
}

func (d serviceDeployer) writeSecret(ctx context.Context, verb string) error {
	return run(d.manager.MusterCommand(ctx, "secret", verb, d.id, "-"), strconv.Itoa(d.secret))
}

func (d serviceDeployer) rollBack(ctx context.Context) error {
	return d.muster(ctx, "service", "rollback", "--to=1", d.id)
}

func (d serviceDeployer) remove(ctx context.Context) error {
	return d.muster(ctx, "service", "rm", d.id)
}
