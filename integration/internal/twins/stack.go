package twins

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/integration/healthy"
)

const (
	// guardsOff is the entry of x-muster that a twin has in each service.
	guardsOff = "update_config: {traffic_check: false}"
)

// stackDeployer deploys a Compose file with one service.
type stackDeployer struct{ *deployment }

func (d stackDeployer) create(ctx context.Context) error { return d.update(ctx) }
func (d stackDeployer) scale(ctx context.Context) error  { return d.update(ctx) }
func (d stackDeployer) rotate(ctx context.Context) error { return d.update(ctx) }

func (d stackDeployer) update(ctx context.Context) error {
	return d.deployFiles(ctx, map[string]string{"compose.yaml": d.composeFile(), "token": strconv.Itoa(d.secret)})
}

// deployFiles writes compose.yaml and the files that it references, and deploys them.
func (d stackDeployer) deployFiles(ctx context.Context, files map[string]string, flags ...string) error {
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(d.dir, name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	return d.muster(ctx, append([]string{"stack", "deploy", "-c", filepath.Join(d.dir, "compose.yaml"), d.id}, flags...)...)
}

func (d stackDeployer) restart(ctx context.Context) error {
	return d.muster(ctx, "stack", "restart", d.id)
}

func (d stackDeployer) rollBack(ctx context.Context) error {
	return d.muster(ctx, "stack", "rollback", "--to=1", d.id)
}

func (d stackDeployer) remove(ctx context.Context) error { return d.muster(ctx, "stack", "rm", d.id) }

func (d stackDeployer) composeFile() string {
	var variables, ports, routes []string
	for _, variable := range d.environment() {
		variables = append(variables, strconv.Quote(variable))
	}
	for _, e := range d.version().Offered() {
		port := fmt.Sprintf("'%d:%d/%s'", d.publishedPort(e), e.Port, transport(e))
		route := fmt.Sprintf("{host: %s, port: %d, tls: 'off'}", d.host(e), e.Port)
		ports = append(ports, when(e.Access == healthy.Published, port)...)
		routes = append(routes, when(e.Access == healthy.Routed, route)...)
	}
	mounts := slices.Concat(
		when(d.needsLock(), "'"+d.dir+":"+healthy.LockDir+":ro'"), when(d.Volume, "'data:"+healthy.DataDir+"'"))
	check := d.version().Check
	kind, target := checkTarget(check)
	hasHealthCheck := check.Port != 0 && !check.Readiness
	settings := slices.Concat(
		when(d.Order != "", "order: "+d.Order), when(d.RollsBack, "failure_action: rollback"),
		when(d.AllAtOnce, "parallelism: 0"), when(d.Delay > 0, "delay: "+d.Delay.String()))
	return strings.Join(slices.Concat(
		when(d.needsNetwork(), "networks: {default: {external: true, name: "+network+"}}"),
		when(d.Volume, "volumes: {data: {name: '"+d.volume()+"'}}"),
		[]string{
			"secrets: {token: {file: token}}",
			"services:",
			"  app:",
			"    image: " + image,
			"    environment: " + list(variables),
			"    secrets: [{source: token, target: " + healthy.SecretFile + "}]",
			"    ports: " + list(ports),
			"    volumes: " + list(mounts),
		},
		when(hasHealthCheck, "    healthcheck: {"+checkTiming(check)+"}"),
		[]string{"    x-muster:", "      routes: " + list(routes)},
		when(hasHealthCheck, fmt.Sprintf("      healthcheck: {%s: '%s'}", kind, target)),
		when(check.Readiness, fmt.Sprintf("      readiness: {%s: '%s', %s}", kind, target, checkTiming(check))),
		when(!d.guarded, "      "+guardsOff),
		[]string{"    deploy:"},
		when(d.replicas == 0, "      mode: global"),
		when(d.replicas > 0, "      replicas: "+strconv.Itoa(d.replicas)),
		when(len(settings) > 0, "      update_config: "+mapping(settings)),
	), "\n")
}

// checkTiming returns the Compose keys that let a check pass as soon as the program has started.
func checkTiming(check healthy.Check) string {
	return "start_period: " + startPeriod(check) + ", start_interval: 1s"
}
