// Package runconfig merges the settings for a container's process from the task's spec, its image
// and its node. The executor runs the result, and worker/containers displays it.
package runconfig

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/oneoff"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

const defaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Command merges the image's entrypoint and command with the spec's, as Docker does. An entrypoint
// in the spec also discards the image's command. An entrypoint that is a single empty string means
// no entrypoint.
func Command(spec *clusterpb.ContainerSpec, image *dockerspec.DockerOCIImageConfig) (entrypoint, command []string) {
	entrypoint, command = oneoff.Entrypoint(spec), spec.GetArgs()
	if len(entrypoint) == 0 {
		entrypoint = image.Entrypoint
		if len(command) == 0 {
			command = image.Cmd
		}
	}
	if len(entrypoint) == 1 && entrypoint[0] == "" {
		entrypoint = nil
	}
	return entrypoint, command
}

// Arguments returns the full command line, or InvalidArgument if it has no command.
func Arguments(spec *clusterpb.ContainerSpec, image *dockerspec.DockerOCIImageConfig) ([]string, error) {
	entrypoint, command := Command(spec, image)
	args := slices.Concat(entrypoint, command)
	if len(args) == 0 || args[0] == "" {
		return nil, fmt.Errorf("image %q has no command and the container specifies none: %w",
			spec.GetImage(), errdefs.ErrInvalidArgument)
	}
	return args, nil
}

// Environment merges the default variables, the image's, the spec's and the given ones; later ones win. An entry
// without "=" unsets the variable.
func Environment(spec *clusterpb.ContainerSpec, image []string, hostname string, given ...string) []string {
	defaults := []string{defaultPath, "HOSTNAME=" + hostname}
	if spec.GetTty() {
		defaults = append(defaults, "TERM=xterm")
	}
	var env []string
	places := make(map[string]int) // index in env by key; an image may have tens of thousands of variables
	for _, entry := range slices.Concat(defaults, image, spec.GetEnv(), given) {
		key, _, assigned := strings.Cut(entry, "=")
		at, known := places[key]
		switch {
		case key == "": // possible in an image, but invalid for a process
		case !assigned && known:
			env[at] = ""
			delete(places, key)
		case !assigned:
		case known:
			env[at] = entry
		default:
			places[key] = len(env)
			env = append(env, entry)
		}
	}
	return slices.DeleteFunc(env, func(entry string) bool { return entry == "" })
}

// Workdir returns the process's working directory. runc creates it if necessary.
func Workdir(spec *clusterpb.ContainerSpec, image string) (string, error) {
	dir := spec.GetDir()
	if dir == "" {
		dir = image
	}
	if dir == "" {
		return "/", nil
	}
	if !path.IsAbs(dir) {
		return "", fmt.Errorf("working directory %q: want an absolute path: %w", dir, errdefs.ErrInvalidArgument)
	}
	return path.Clean(dir), nil
}

// User returns the process's user, as NAME|UID[:GROUP|GID]. A spec with only a group keeps the image's user.
func User(spec *clusterpb.ContainerSpec, image string) string {
	user := spec.GetUser()
	if !strings.HasPrefix(user, ":") {
		return cmp.Or(strings.TrimSuffix(user, ":"), image) // the group may be empty
	}
	account, _, _ := strings.Cut(image, ":")
	return cmp.Or(account, "0") + strings.TrimSuffix(user, ":")
}

// Hostname returns the spec's hostname, or the task's short ID.
func Hostname(t *clusterpb.Task) string {
	if h := t.GetSpec().GetHostname(); h != "" {
		return h
	}
	return id.Short(pod.TaskID(t.GetId()))
}

// WithMachineHostname gives the host's hostname to a task if the task shares the host's UTS or network namespace. A
// task with its own hostname keeps it. The function does not modify t.
func WithMachineHostname(t *clusterpb.Task) (_ *clusterpb.Task, err error) {
	ofNode := t.GetSpec().GetUts() == clusterpb.NamespaceMode_NAMESPACE_MODE_HOST || network.Instead(t.GetSpec()) == network.Host
	if ofNode && t.GetSpec().GetHostname() == "" {
		t = proto.CloneOf(t)
		if t.Spec.Hostname, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("get the node's hostname: %w", err)
		}
	}
	return t, nil
}

// Node returns the template data for this node, without its ID.
func Node(name string) template.Node {
	return template.Node{Hostname: name, Platform: template.Platform{OS: runtime.GOOS, Architecture: constraint.Uname(runtime.GOARCH)}}
}
