package twins

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/internal/wait"
)

const proxyImage = "nginx:latest"

// nginxConfig takes the location blocks. Like most configurations, it resolves the upstream names once, at the start.
const nginxConfig = `pid /run/nginx.pid;
error_log /dev/stderr warn;
events {}
http {
  access_log off;
  proxy_http_version 1.1;
  proxy_set_header Host $http_host;
  proxy_set_header Upgrade $http_upgrade;
  proxy_set_header Connection $http_connection;
  server {
    listen 80;
    %s
  }
}
`

// Part is a service of a stack. It runs the test server, in an image that exposes the ports of its listeners, or nginx.
type Part struct {
	Name string
	// Version has no endpoints, because the pages of the release replace them.
	healthy.Version
	// Nginx, if set, has the directives of an nginx server on port 80.
	Nginx []string
	// Site, if set, names the route and the published port whose target is Port.
	Site string
	Port int
	// KeepsImage marks a part of which the release changes only a setting.
	KeepsImage bool
	// ProcessCheck is a health check that passes while the container runs.
	ProcessCheck bool
	// Volume names a volume, which parts can share.
	Volume    string
	DependsOn []string
	// Condition replaces service_started for all dependencies.
	Condition string
	// Replicas is 1 by default.
	Replicas int
	// Deploy has additional entries of the Compose key deploy.
	Deploy []string
}

// versionedPart is a part with the number of the deploy that has introduced it.
type versionedPart struct {
	Part
	number int
}

func (p versionedPart) ports() (ports []int) {
	for _, l := range p.Listeners {
		ports = append(ports, l.Port)
	}
	return ports
}

func (p versionedPart) image() string {
	if p.Nginx != nil {
		return proxyImage
	}
	name, tag := "app", p.number
	for _, port := range p.ports() {
		name += "-" + strconv.Itoa(port)
	}
	if p.KeepsImage {
		tag = 1
	}
	return name + ":" + strconv.Itoa(tag)
}

// images returns the exposed ports of each image of the test server.
func (r Release) images() map[string][]int {
	exposed := make(map[string][]int)
	for _, part := range slices.Concat(r.parts(1), r.parts(2)) {
		if part.Nginx == nil {
			exposed[part.image()] = part.ports()
		}
	}
	return exposed
}

// releaseDeployer deploys a Compose file with all parts of a release.
type releaseDeployer struct {
	stackDeployer
	release Release
}

func (d releaseDeployer) create(ctx context.Context) error { return d.deploy(ctx) }

// update also waits until the tasks are those of the new Compose file.
func (d releaseDeployer) update(ctx context.Context) error {
	before, err := d.tasks(ctx)
	if err != nil {
		return err
	}
	if err := d.deploy(ctx); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, serviceTimeout)
	defer cancel()
	for {
		after, err := d.tasks(ctx)
		if err != nil {
			return err
		}
		if err := d.checkTasks(before, after); err == nil || !wait.Sleep(limited, visitInterval) {
			return err
		}
	}
}

func (d releaseDeployer) deploy(ctx context.Context) error {
	files := map[string]string{"token": strconv.Itoa(d.secret)}
	var services, volumes []string
	for _, part := range d.release.parts(d.number) {
		services = append(services, "  "+part.Name+": "+d.serviceEntry(part))
		if part.Volume != "" && !slices.Contains(volumes, part.Volume+": {}") {
			volumes = append(volumes, part.Volume+": {}")
		}
		if part.Nginx != nil {
			files["nginx.conf"] = fmt.Sprintf(nginxConfig, strings.Join(part.Nginx, "\n    "))
		}
	}
	header := []string{"secrets: {token: {file: token}}", "volumes: " + mapping(volumes), "services:"}
	files["compose.yaml"] = strings.Join(slices.Concat(header, services), "\n")
	return d.deployFiles(ctx, files, when(len(d.release.Removed) > 0, "--prune")...)
}

func (d releaseDeployer) serviceEntry(p versionedPart) string {
	var dependencies []string
	for _, name := range p.DependsOn {
		dependencies = append(dependencies, name+": {condition: "+cmp.Or(p.Condition, "service_started")+"}")
	}
	config, _ := json.Marshal(p.Version) // a Version has only plain fields
	variables := []string{
		healthy.NumberVariable + ": " + strconv.Itoa(p.number), healthy.VersionVariable + ": " + strconv.Quote(string(config)),
	}
	mounts := slices.Concat(
		when(p.Nginx != nil, "'./nginx.conf:/etc/nginx/nginx.conf:ro'"),
		when(p.Volume != "", "'"+p.Volume+":"+healthy.DataDir+"'"),
		when(p.Migrates, "'"+d.dir+":"+healthy.LockDir+"'"),
		when(p.AwaitsSchema, "'"+d.dir+":"+healthy.LockDir+":ro'"))
	site := healthy.Endpoint{Name: p.Site}
	kind, target := checkTarget(p.Check)
	extension := mapping(
		when(p.Site != "", fmt.Sprintf("routes: [{host: %s, port: %d, tls: 'off'}]", d.host(site), p.Port)),
		when(p.Check.Port != 0, fmt.Sprintf("healthcheck: {%s: '%s'}", kind, target)),
		when(!d.guarded, guardsOff))
	test := list([]string{"CMD", "/" + filepath.Base(program), healthy.CheckArgument})
	return mapping(
		[]string{
			"image: '" + p.image() + "'", "volumes: " + list(mounts), "depends_on: " + mapping(dependencies),
			"x-muster: " + extension,
			"deploy: " + mapping(when(p.Replicas > 0, "replicas: "+strconv.Itoa(p.Replicas)), p.Deploy),
		},
		when(p.Nginx == nil, "environment: "+mapping(variables), "secrets: [{source: token, target: "+healthy.SecretFile+"}]"),
		when(p.Site != "", fmt.Sprintf("ports: ['%d:%d']", d.publishedPort(site), p.Port)),
		when(p.Check.Port != 0, "healthcheck: {"+checkTiming(p.Check)+"}"),
		when(p.ProcessCheck, "healthcheck: {test: "+test+", "+checkTiming(p.Check)+"}"),
		when(p.Migrates, "restart: 'no'"))
}

// task is a row of "stack ps".
type task struct{ ID, Name, Image, CurrentState string }

// tasks returns the running and the completed tasks of each part.
func (d releaseDeployer) tasks(ctx context.Context) (map[string][]task, error) {
	out, err := d.manager.MusterCommand(ctx, "stack", "ps", "--format={{json .}}", d.id).Output()
	if err != nil {
		return nil, fmt.Errorf("list the tasks of %s: %w", d.id, err)
	}
	tasks := make(map[string][]task)
	for line := range strings.Lines(string(out)) {
		var t task
		if err := json.Unmarshal([]byte(line), &t); err != nil {
			return nil, err
		}
		if strings.HasPrefix(t.CurrentState, "Running") || strings.HasPrefix(t.CurrentState, "Complete") {
			_, name, _ := strings.Cut(t.Name, d.id+"_")
			part, _, _ := strings.Cut(name, ".")
			tasks[part] = append(tasks[part], t)
		}
	}
	return tasks, nil
}

// checkTasks returns an error unless each part has its replicas and its image, the changed parts have only new tasks,
// and the removed parts have none.
func (d releaseDeployer) checkTasks(before, after map[string][]task) error {
	var errs []error
	remaining := maps.Clone(after)
	for _, part := range d.release.parts(d.number) {
		delete(remaining, part.Name)
		state := "Running"
		if part.Migrates {
			state = "Complete"
		}
		isWrong := func(t task) bool {
			isOld := slices.ContainsFunc(before[part.Name], func(old task) bool { return old.ID == t.ID })
			return isOld && part.number == d.number || t.Image != part.image() || !strings.HasPrefix(t.CurrentState, state)
		}
		if tasks := after[part.Name]; len(tasks) != max(part.Replicas, 1) || slices.ContainsFunc(tasks, isWrong) {
			errs = append(errs, fmt.Errorf("%s is not on version %d: %v", part.Name, part.number, tasks))
		}
	}
	if len(remaining) > 0 {
		errs = append(errs, fmt.Errorf("removed parts have tasks: %v", remaining))
	}
	return errors.Join(errs...)
}
