package logship

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/pkg/atomicfile"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/logship/driver"
)

// routeName is the name of the route file next to a container's log.
const routeName = "driver.json"

// Container describes a container that the executor creates.
type Container struct {
	// Task is narrowed to the container; see pod.Narrow.
	Task *clusterpb.Task
	// Name replaces the name that is derived from the task, unless it is empty.
	Name        string
	Node        template.Node
	ImageDigest string
	// Labels and Env (NAME=VALUE) include the image's values.
	Labels map[string]string
	Env    []string
}

// excludes reports whether a container's log belongs to the node's other shipper; see Config.Standalone.
func (c Config) excludes(containerID string) bool {
	return id.IsStandalone(containerID) != c.Standalone
}

// route contains everything needed to ship a container's logs, even after its task is gone.
type route struct {
	Driver               string
	Options, Credentials map[string]string
	Source               driver.Source
}

func routeOf(c Container) (route, error) {
	d, main := c.Task.GetSpec().GetLog(), pod.Main(c.Task.GetSpec())
	cfg, err := logdriver.Parse(d)
	if err != nil {
		return route{}, err
	}
	tag, err := spec.LogTag(c.Task, c.Node, c.ImageDigest)
	if err != nil {
		return route{}, err
	}
	name := pod.FullName(c.Task, main)
	if c.Name != "" {
		name, tag = c.Name, strings.ReplaceAll(tag, name, c.Name)
	}
	return route{Driver: cfg.Name, Options: d.GetOptions(), Credentials: d.GetCredentials(), Source: driver.Source{
		ID: c.Task.GetId(), Name: name, Image: main.GetImage(),
		Service: c.Task.GetServiceName(), Node: c.Node.Hostname, Tag: tag, Attrs: cfg.Attributes(c.Labels, c.Env),
	}}, nil
}

// forwards reports whether lines are sent anywhere besides the node's own log files.
func (r route) forwards() bool { return r.Driver != logdriver.Local && r.Driver != logdriver.None }

func (r route) config() (logdriver.Config, error) {
	return logdriver.Parse(&clusterpb.LogDriver{Name: r.Driver, Options: r.Options, Credentials: r.Credentials})
}

func (r route) save(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	f, err := atomicfile.New(filepath.Join(dir, routeName), 0o600)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(f).Encode(r); err != nil {
		return errors.Join(err, f.Cancel())
	}
	return f.Close()
}

// loadRoute reads a container's route. It returns the default driver's route if none is stored.
func loadRoute(dir string) (route, error) {
	r := route{Driver: logdriver.Local}
	raw, err := os.ReadFile(filepath.Join(dir, routeName))
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return route{}, fmt.Errorf("read the settings of the log driver: %w", err)
	}
	return r, nil
}
