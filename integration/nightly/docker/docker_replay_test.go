package docker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/proto/id"
)

// The functions in this file emulate tools that tests cannot install. Each function's comment names a source file of
// the tool. The function makes the same requests as that file, and checks the fields that the file uses.

const serviceNameLabel = "com.docker.swarm.service.name"

// replayTraefik follows pkg/provider/docker/pswarm.go of traefik/traefik, and calls
// the addresses that it finds.
func (s clientsScenario) replayTraefik(t *testing.T) (seen []string, _ error) {
	t.Helper()
	ctx, api := t.Context(), mobyClient(t, dockerrack.Socket(s.Nodes[0]))
	services := story.Try(api.ServiceList(ctx, client.ServiceListOptions{})).Must(t).Items
	story.Try(api.ServerVersion(ctx, client.ServerVersionOptions{})).Must(t)
	networks := story.Try(api.NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("scope", "swarm")})).Must(t).Items
	proxy := onlyMatch(t, networks, func(n network.Summary) bool { return n.Name == "proxy" })
	web := onlyMatch(t, services, func(s swarm.Service) bool { return s.Spec.Labels["traefik.enable"] == "true" })
	virtual := onlyMatch(t, web.Endpoint.VirtualIPs, func(v swarm.EndpointVirtualIP) bool { return v.NetworkID == proxy.ID })
	if e := web.Spec.EndpointSpec; e == nil || e.Mode != swarm.ResolutionModeVIP {
		t.Fatalf("endpoint spec = %+v, want mode vip; otherwise Traefik ignores the virtual IP", e)
	}
	filters := client.Filters{}.Add("service", web.ID).Add("desired-state", "running")
	for _, task := range story.Try(api.TaskList(ctx, client.TaskListOptions{Filters: filters})).Must(t).Items {
		if task.Status.State != swarm.TaskStateRunning {
			continue
		}
		// The task must list only one network, because by default Traefik picks any of a task's networks.
		if len(task.NetworksAttachments) != 1 || task.NetworksAttachments[0].Network.ID != proxy.ID || task.Slot == 0 {
			t.Fatalf("slot %d is attached to %+v, want only the proxy network", task.Slot, task.NetworksAttachments)
		}
		addr := story.Try(api.NodeInspect(ctx, task.NodeID, client.NodeInspectOptions{})).Must(t).Node.Status.Addr
		inside := nodes.NamespaceOfTask(onlyMatch(t, s.Nodes, func(n *nodes.Node) bool { return n.Addr.String() == addr }), task.ID)
		if _, err := inside.Get("http://" + virtual.Addr.Addr().String()); err != nil {
			return seen, err
		}
		resp, err := inside.Get("http://" + task.NetworksAttachments[0].Addresses[0].Addr().String())
		if err != nil {
			return seen, err
		}
		seen = append(seen, resp)
	}
	return seen, nil
}

// agentOn returns the task ID of Portainer's agent on the node, and a client of the socket that is mounted into that
// task.
func (s clientsScenario) agentOn(t *testing.T, n *nodes.Node) (string, *client.Client) {
	t.Helper()
	filters := client.Filters{}.Add("service", "portainer_agent").Add("node", n.Name)
	tasks := story.Try(mobyClient(t, dockerrack.Socket(s.Nodes[0])).TaskList(t.Context(), client.TaskListOptions{Filters: filters})).Must(t).Items
	task := onlyMatch(t, tasks, func(task swarm.Task) bool { return task.Status.State == swarm.TaskStateRunning })
	return task.ID, mobyClient(t, fmt.Sprintf("/proc/%d/root/var/run/docker.sock", task.Status.ContainerStatus.PID))
}

// replayAgents follows docker/docker.go of portainer/agent, on each node.
func (s clientsScenario) replayAgents(t *testing.T) {
	ctx := t.Context()
	for i, n := range s.Nodes {
		task, api := s.agentOn(t, n)
		info := story.Try(api.Info(ctx, client.InfoOptions{})).Must(t).Info
		if info.Name != n.Name || info.Swarm.NodeID == "" || info.Swarm.ControlAvailable != (i == 0) {
			t.Fatalf("info on %s reports the name %s and the swarm state %+v", n.Name, info.Name, info.Swarm)
		}
		if i == 0 && !story.Try(api.NodeInspect(ctx, info.Swarm.NodeID, client.NodeInspectOptions{})).Must(t).Node.ManagerStatus.Leader {
			t.Error("the only manager is not the leader")
		}
		hostname := strings.TrimSpace(dockerrack.RunScript(t, s.Client, "muster exec "+task+" hostname"))
		self := story.Try(api.ContainerInspect(ctx, hostname, client.ContainerInspectOptions{})).Must(t).Container
		var advertised []string
		for _, endpoint := range self.NetworkSettings.Networks {
			if in := story.Try(api.NetworkInspect(ctx, endpoint.NetworkID, client.NetworkInspectOptions{})).Must(t).Network; !in.Ingress && in.Scope == "swarm" {
				advertised = append(advertised, endpoint.IPAddress.String())
			}
		}
		if len(advertised) != 1 {
			t.Fatalf("the agent on %s has the candidate advertise addresses %v, want exactly one", n.Name, advertised)
		}
		for _, name := range []string{self.Config.Labels[serviceNameLabel], "agent"} {
			dockerrack.RunScript(t, s.Client, fmt.Sprintf("eventually prints '*Address: %s,*' muster exec portainer_portainer.1 nslookup -type=a tasks.%s.", advertised[0], name))
		}
	}
}

// replayPortainer follows pkg/snapshot/docker.go of portainer/portainer. The agents forward each of
// Portainer's requests either to a manager or to every node. In the second case, they merge the responses.
func (s clientsScenario) replayPortainer(t *testing.T) (seen []string, _ error) {
	t.Helper()
	ctx := t.Context()
	_, manager := s.agentOn(t, s.Nodes[0])
	info := story.Try(manager.Info(ctx, client.InfoOptions{})).Must(t).Info
	onlyMatch(t, story.Try(manager.ServiceList(ctx, client.ServiceListOptions{})).Must(t).Items, func(s swarm.Service) bool {
		return s.Spec.Labels["com.docker.stack.namespace"] == "portainer" && s.Spec.Mode.Global != nil
	})
	self := onlyMatch(t, story.Try(manager.NodeList(ctx, client.NodeListOptions{})).Must(t).Items, func(n swarm.Node) bool { return n.ID == info.Swarm.NodeID })
	version := story.Try(manager.ServerVersion(ctx, client.ServerVersionOptions{})).Must(t).Version
	if has := self.Description.Resources; info.NCPU == 0 || has.NanoCPUs != int64(info.NCPU)*1e9 || has.MemoryBytes != info.MemTotal || version != info.ServerVersion {
		t.Fatalf("the node has %+v and version %s, but its info is %+v", has, version, info)
	}
	for _, n := range s.Nodes {
		_, api := s.agentOn(t, n)
		story.Try(api.VolumeList(ctx, client.VolumeListOptions{})).Must(t)
		onlyMatch(t, story.Try(api.NetworkList(ctx, client.NetworkListOptions{})).Must(t).Items, func(n network.Summary) bool { return n.Name == "portainer_default" })
		if len(story.Try(api.ImageList(ctx, client.ImageListOptions{})).Must(t).Items) == 0 {
			t.Fatalf("%s lists no image", n.Name)
		}
		for _, c := range story.Try(api.ContainerList(ctx, client.ContainerListOptions{All: true})).Must(t).Items {
			if c.State != container.StateRunning || c.Labels[serviceNameLabel] != "web" {
				continue
			}
			details, err := api.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
			if errdefs.IsNotFound(err) && strings.Contains(err.Error(), "No such container") {
				continue
			}
			config := story.Try(details, err).Must(t).Container.Config
			seen = append(seen, config.Hostname+" "+appVersion(config.Image))
		}
	}
	return seen, nil
}

// replayVisualizer follows src/data-provider.js of dockersamples/docker-swarm-visualizer.
func (s clientsScenario) replayVisualizer(t *testing.T) (seen []string, _ error) {
	t.Helper()
	machines := listUnversioned[swarm.Node](t, s.Nodes[0], "/nodes")
	services := listUnversioned[swarm.Service](t, s.Nodes[0], "/services")
	for _, task := range listUnversioned[swarm.Task](t, s.Nodes[0], "/tasks") {
		if task.DesiredState != swarm.TaskStateRunning {
			continue
		}
		service := onlyMatch(t, services, func(s swarm.Service) bool { return s.ID == task.ServiceID })
		if service.Spec.Name != "web" {
			continue
		}
		if task.Status.State != swarm.TaskStateRunning {
			return seen, fmt.Errorf("task %s is %s", task.ID, task.Status.State)
		}
		on := onlyMatch(t, machines, func(n swarm.Node) bool { return n.ID == task.NodeID })
		d := on.Description
		shown := []string{d.Hostname, d.Platform.OS, d.Platform.Architecture, string(on.Spec.Role), string(on.Status.State), task.Status.ContainerStatus.ContainerID}
		if slices.Contains(shown, "") || d.Resources.MemoryBytes == 0 || task.UpdatedAt.Before(service.CreatedAt) {
			t.Fatalf("a required field is missing in task %+v or node %+v", task, on)
		}
		seen = append(seen, id.Short(task.ID)+" "+appVersion(task.Spec.ContainerSpec.Image))
	}
	return seen, nil
}

func listUnversioned[T any](t *testing.T, n *nodes.Node, path string) (list []T) {
	t.Helper()
	resp, err := (&http.Client{Transport: dockerrack.SocketTransport(dockerrack.Socket(n))}).Get("http://docker" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&list); err != nil {
		t.Fatalf("GET %s: %s: %v", path, resp.Status, err)
	}
	return list
}

// replayShepherd follows the script of containrrr/shepherd, which updates each service to the tag that it already uses,
// and then checks whether the image has changed.
func (s clientsScenario) replayShepherd(t *testing.T) {
	const round = `
		expr "$(docker version -f '{{.Server.Version}}')" '>' 17.05 >&2
		image() { docker service inspect $name -f "{{.$1.TaskTemplate.ContainerSpec.Image}}"; }
		name=$(docker service ls --quiet --filter label=shepherd --format '{{.Name}}')
		docker service update $name --detach=false --with-registry-auth --image=$(image Spec | cut -d@ -f1) >&2
		previous=$(image PreviousSpec)
		if [ $previous = $(image Spec) ]; then printf 'still '; else printf 'updated to '; fi
		muster exec sheep.1 sh -c 'printf $VERSION'`
	latest := s.Registry + "/app:latest"
	localregistry.Push(t, s.Clients[0], dockerrack.AppImage(t, "1"), latest)
	s.Client.Must(t, "service", "create", "-q", "--name", "sheep", "--label", "shepherd", "--update-monitor", "100ms", "--with-registry-auth", latest)
	for _, step := range []struct{ pushed, want string }{{"1", "still 1"}, {"2", "updated to 2"}, {"2", "still 2"}} {
		localregistry.Push(t, s.Clients[0], dockerrack.AppImage(t, step.pushed), latest)
		if got := dockerrack.RunScript(t, s.Client, round); got != step.want {
			t.Fatalf("shepherd printed %q, want %q", got, step.want)
		}
	}
}
