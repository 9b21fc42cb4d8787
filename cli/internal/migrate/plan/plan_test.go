package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/proto/stack"
)

var (
	digest    = "@sha256:" + strings.Repeat("1", 64)
	anonymous = strings.Repeat("ab", 32)
)

// fixture is the input of the planner.
type fixture struct {
	Source
	dst Destination
	Request
}

func localVolume(name string, labels map[string]string) volume.Volume {
	return volume.Volume{Name: name, Driver: "local", Mountpoint: "/docker/" + name + "/_data", Labels: labels}
}

// shop returns the Swarm manager "here", which runs the stack shop and the container cache.
func shop() *fixture {
	labels := map[string]string{stack.Label: "shop"}
	db := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{
		Image:   "postgres:17" + digest,
		Mounts:  []mount.Mount{{Type: mount.TypeVolume, Source: "shop_data"}},
		Secrets: []*swarm.SecretReference{{SecretID: "s1", SecretName: "password", File: &swarm.SecretReferenceFileTarget{Name: "pw"}}},
	}}
	web := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "shop", Configs: []*swarm.ConfigReference{{ConfigName: "ini"}}}}
	return &fixture{Request: Request{Names: []string{"shop"}}, dst: Destination{Manager: true}, Source: Source{
		Info: system.Info{Swarm: swarm.Info{NodeID: "here", LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true}},
		Nodes: []swarm.Node{
			{ID: "here", Description: swarm.NodeDescription{Hostname: "m1"}},
			{ID: "there", Description: swarm.NodeDescription{Hostname: "w1"}, Spec: swarm.NodeSpec{Annotations: swarm.Annotations{Labels: map[string]string{"disk": "ssd", "rack": "1"}}}},
		},
		Services: []swarm.Service{
			{ID: "db", Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "shop_db", Labels: labels}, TaskTemplate: db}},
			{ID: "web", Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "shop_web", Labels: labels}, TaskTemplate: web}},
		},
		Tasks: []swarm.Task{{
			ServiceID: "db", Slot: 1, NodeID: "here", Spec: db, DesiredState: swarm.TaskStateRunning,
			Status: swarm.TaskStatus{ContainerStatus: &swarm.ContainerStatus{ContainerID: "c1"}},
		}},
		Containers: []container.Summary{
			{
				ID: "c1", State: container.StateRunning, Image: "postgres:16", Labels: map[string]string{stack.Label: "shop", serviceLabel: "shop_db"},
				Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: "shop_data", RW: true}},
			},
			{
				ID: "c2", Names: []string{"/app/link", "/cache"}, State: container.StateRunning, Image: "redis:8",
				Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: anonymous, RW: true}},
			},
		},
		Volumes: []volume.Volume{localVolume("shop_data", labels), localVolume(anonymous, nil), localVolume(strings.Repeat("cd", 32), nil), localVolume("old", nil)},
		Images: []image.InspectResponse{
			{ID: "1", RepoTags: []string{"shop:latest"}, RootFS: image.RootFS{Layers: []string{"a"}}},
			{ID: "2", RepoTags: []string{"redis:8", "mine:8"}, RepoDigests: []string{"redis" + digest}},
			{ID: "3", RepoTags: []string{"nginx:1"}, RepoDigests: []string{"nginx" + digest}},
		},
		Secrets: []swarm.Secret{
			{ID: "s1", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "password"}}},
			{ID: "s2", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "unused"}}},
		},
		Configs: []swarm.Config{{Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "ini"}, Data: []byte("a")}}},
	}}
}

// scaleDown stops the service in a Swarm of one node.
func (f *fixture) scaleDown() { f.Tasks, f.Containers, f.Nodes = nil, f.Containers[1:], f.Nodes[:1] }

func (f *fixture) db() *swarm.TaskSpec { return &f.Services[0].Spec.TaskTemplate }

// mountData gives the container cache a mount, and stops the service.
func (f *fixture) mountData(state container.ContainerState, m container.MountPoint) {
	f.scaleDown()
	f.Containers[0].State, f.Containers[0].Mounts = state, []container.MountPoint{m}
}

// moveTask gives the service a later task on the other node.
func (f *fixture) moveTask() {
	later := f.Tasks[0]
	later.NodeID, later.CreatedAt = "there", time.Unix(1, 0)
	f.Tasks[0].DesiredState, f.Containers[0].State = swarm.TaskStateShutdown, container.StateExited
	f.Tasks = []swarm.Task{later, f.Tasks[0]}
}

// stopTasks applies stopCommand, which leaves a pending task.
func (f *fixture) stopTasks() {
	for i := range f.Tasks {
		f.Tasks[i].DesiredState = swarm.TaskStateShutdown
	}
	f.Containers[0].State = container.StateExited
	f.Tasks = append(f.Tasks, swarm.Task{ServiceID: "db", Slot: 1, Spec: *f.db(), DesiredState: swarm.TaskStateRunning})
}

// addReplica gives the service a second replica on the other node.
func (f *fixture) addReplica() {
	second := f.Tasks[0]
	second.Slot, second.NodeID = 2, "there"
	f.Tasks = append(f.Tasks, second)
}

func (f *fixture) hasCopy() { f.dst.Volumes = map[string]bool{"shop_data": true} }

func (f *fixture) plan(t *testing.T) []Step {
	t.Helper()
	steps, err := New(f.Source, f.dst, f.Request)
	if err != nil {
		t.Fatal(err)
	}
	return steps
}

func TestSelection(t *testing.T) {
	for names, want := range map[string]string{
		"shop":             "password ini postgres:17 shop:latest shop_data",
		"shop_web":         "ini shop:latest",
		"cache":            "redis:8 abababababab",
		"old unused":       "unused old",
		"nginx:1 shop_web": "ini nginx:1 shop:latest",
		"":                 "password unused ini mine:8 postgres:17 redis:8 shop:latest abababababab old shop_data",
	} {
		f := shop()
		f.Names = strings.Fields(names)
		var got []string
		for _, s := range f.plan(t) {
			got = append(got, s.Name)
		}
		if diff := cmp.Diff(strings.Fields(want), got); diff != "" {
			t.Errorf("%q: %s", names, diff)
		}
	}
}

// TestDecisions changes the fixture, and checks the start of one object's row.
func TestDecisions(t *testing.T) {
	containerdStore := [][2]string{{"driver-type", "io.containerd.snapshotter.v1"}}
	for name, test := range map[string]struct {
		change func(*fixture)
		want   string
	}{
		"mounted secret":   {func(*fixture) {}, "secret password copy"},
		"unmounted secret": {(*fixture).scaleDown, `secret password blocked no running container on this host mounts it: run "docker service create --constraint node.id==here --secret password`},
		"replaced secret":  {func(f *fixture) { f.Secrets[0].ID = "s3" }, "secret password blocked no running"},
		"copied secret":    {func(f *fixture) { f.scaleDown(); f.dst.Secrets = map[string]bool{"password": true} }, "secret password present not compared"},
		"templated secret": {func(f *fixture) { f.Secrets[0].Spec.Templating = &swarm.Driver{Name: "golang"} }, "secret password manual containers have only"},
		"driver's secret":  {func(f *fixture) { f.Secrets[0].Spec.Driver = &swarm.Driver{Name: "vault"} }, "secret password manual plugin vault"},
		"remote secret":    {func(f *fixture) { f.Remote = "far away" }, "secret password blocked far away"},
		"no cluster":       {func(f *fixture) { f.dst.Manager = false }, "secret password blocked only a cluster"},
		"Swarm worker":     {func(f *fixture) { f.Info.Swarm.ControlAvailable = false }, "secret * manual this host is not"},

		"same config":  {func(f *fixture) { f.dst.Configs = map[string][]byte{"ini": []byte("a")} }, "config ini present"},
		"other config": {func(f *fixture) { f.dst.Configs = map[string][]byte{"ini": []byte("b")} }, "config ini blocked muster has other content"},

		"built image":    {func(*fixture) {}, "image shop:latest copy"},
		"pulled image":   {func(f *fixture) { f.Names = nil }, "image redis:8 skipped nodes pull"},
		"retagged image": {func(f *fixture) { f.Names = nil }, "image mine:8 copy"},
		"named image":    {func(f *fixture) { f.Names = []string{"redis:8"} }, "image redis:8 copy"},
		"pinned image":   {func(*fixture) {}, "image postgres:17 skipped nodes pull"},
		"absent image":   {func(f *fixture) { f.Images = nil }, "image shop:latest manual not on this host"},
		"skipped image":  {func(f *fixture) { f.Skip = []Object{{Image, "shop"}} }, "image shop:latest skipped excluded"},
		"newer build":    {func(f *fixture) { f.dst.Loaded = map[string]string{"shop:latest": "m2"} }, "image shop:latest blocked node m2"},
		"containerd's digest": {
			func(f *fixture) { f.Names, f.Info.DriverStatus = nil, containerdStore }, "image redis:8 copy",
		},
		"containerd's identity": {func(f *fixture) {
			f.Names, f.Info.DriverStatus = nil, containerdStore
			f.Images[1].Identity = &image.Identity{Pull: []image.PullIdentity{{Repository: "docker.io/library/redis"}}}
		}, "image redis:8 skipped"},
		"same image": {func(f *fixture) {
			f.dst.Images = map[string]image.InspectResponse{"shop:latest": {ID: "9", RootFS: f.Images[0].RootFS}}
		}, "image shop:latest present"},
		"other layers": {
			func(f *fixture) { f.dst.Images = map[string]image.InspectResponse{"shop:latest": {ID: "9"}} }, "image shop:latest blocked muster has another",
		},
		"other image config": {func(f *fixture) {
			f.dst.Images = map[string]image.InspectResponse{"shop:latest": {ID: "9", RootFS: f.Images[0].RootFS, Config: &dockerspec.DockerOCIImageConfig{}}}
		}, "image shop:latest blocked muster has another"},

		"running writer":  {func(*fixture) {}, "volume shop_data blocked stop service shop_db first"},
		"stopping writer": {func(f *fixture) { f.Tasks = nil }, "volume shop_data blocked stop service shop_db first"},
		"crash loop":      {func(f *fixture) { f.Containers[0].State = container.StateExited }, "volume shop_data blocked stop service shop_db first"},
		"idle volume":     {(*fixture).scaleDown, "volume shop_data copy"},
		"existing volume": {func(f *fixture) { f.scaleDown(); f.dst.Volumes = map[string]bool{"shop_data": true} }, "volume shop_data compare"},
		"paused writer": {
			func(f *fixture) {
				f.mountData(container.StatePaused, container.MountPoint{Name: "shop_data", RW: true})
			}, "volume shop_data blocked stop container cache",
		},
		"reader": {
			func(f *fixture) { f.mountData(container.StateRunning, container.MountPoint{Name: "shop_data"}) }, "volume shop_data copy",
		},
		"writer through a bind": {func(f *fixture) {
			f.mountData(container.StateRunning, container.MountPoint{Source: "/docker/shop_data/_data/wal", RW: true})
		}, "volume shop_data blocked stop container cache"},
		"outdated copy":       {(*fixture).moveTask, "volume shop_data blocked its data is not on this host: run the command on w1"},
		"named outdated copy": {func(f *fixture) { f.moveTask(); f.Names = []string{"shop_data"} }, "volume shop_data copy"},
		"absent volume":       {func(f *fixture) { f.scaleDown(); f.Volumes = nil }, "volume shop_data blocked its data is not on this host"},
		"copied elsewhere":    {func(f *fixture) { f.moveTask(); f.stopTasks(); f.hasCopy() }, "volume shop_data present not compared"},
		"remapped owners":     {func(f *fixture) { f.scaleDown(); f.Info.SecurityOptions = []string{"name=userns"} }, "volume shop_data blocked Docker remaps"},
		"remote volume":       {func(f *fixture) { f.scaleDown(); f.Remote = "far away" }, "volume shop_data blocked far away"},
		"plugin's volume":     {func(f *fixture) { f.Volumes[0].Driver = "rexray" }, "volume shop_data manual plugin rexray"},
		"NFS volume":          {func(f *fixture) { f.Volumes[0].Options = map[string]string{"type": "nfs", "device": ":/x"} }, "volume shop_data manual its data is on :/x"},
		"anonymous volume":    {func(f *fixture) { f.Names = nil }, "volume abababababab manual anonymous, used by container cache"},
		"renamed volume": {func(f *fixture) {
			f.Containers[1].State, f.Rename = container.StateExited, map[string]string{"abababababab": "cache"}
		}, "volume abababababab copy"},
		"renamed by its full name": {func(f *fixture) {
			f.Containers[1].State, f.Rename = container.StateExited, map[string]string{anonymous: "cache"}
		}, "volume abababababab copy"},
		"skipped by its full name": {func(f *fixture) { f.Names, f.Skip = nil, []Object{{Volume, anonymous}} }, "volume abababababab skipped"},

		"bind mount": {func(f *fixture) { f.db().ContainerSpec.Mounts = []mount.Mount{{Source: "/srv"}} }, "bind /srv manual used by service shop_db"},
		"external network": {func(f *fixture) {
			f.Networks = []network.Summary{{Network: network.Network{ID: "n1", Name: "proxy", Driver: "overlay"}}}
			f.db().Networks = []swarm.NetworkAttachmentConfig{{Target: "n1"}}
		}, "network proxy manual external overlay network of service shop_db"},
		"constraint": {
			func(f *fixture) {
				f.db().Placement = &swarm.Placement{Constraints: []string{"node.labels.disk == ssd", "node.hostname!=w1"}}
			},
			"node w1 manual placement rules depend on node.hostname=w1, node.labels.disk=ssd\n",
		},
	} {
		f := shop()
		test.change(f)
		if rows := f.rows(t); !strings.Contains(rows, test.want) {
			t.Errorf("%s: want %q in:\n%s", name, test.want, rows)
		}
	}
}

func (f *fixture) rows(t *testing.T) string {
	t.Helper()
	var rows strings.Builder
	for _, s := range f.plan(t) {
		fmt.Fprintf(&rows, "%s %s %s %s\n", s.Kind, s.Name, s.Status, s.Detail)
	}
	return rows.String()
}

// TestNothingIsLeftBehindSilently covers the objects that one host's inventory shows only in part.
func TestNothingIsLeftBehindSilently(t *testing.T) {
	const twin = "volume shop_data blocked another node may have newer data"
	noHistory := func(f *fixture) { f.Tasks, f.Containers = nil, nil }
	worker := func(f *fixture) { noHistory(f); f.Info.Swarm.ControlAvailable, f.Nodes, f.Services = false, nil, nil }
	byName := func(f *fixture) { f.Names = []string{"shop_data"} }
	all := func(f *fixture) { f.Names = nil }
	sameName := func(f *fixture) { f.Services[0].Spec.Name = "shop_data" }
	unreadable := func(f *fixture) { f.Remote = "far away" }
	mounted := func(f *fixture) { f.dst.Mounted = map[string]bool{"shop_data": true} }
	loopback := func(f *fixture) { f.db().ContainerSpec.Image = "127.0.0.1:5000/db:1" + digest }
	pushed := func(f *fixture) {
		f.Images = []image.InspectResponse{{RepoTags: []string{"127.0.0.1:5000/db:1"}, RepoDigests: []string{"127.0.0.1:5000/db" + digest}}}
	}
	type changes []func(*fixture)
	for name, test := range map[string]struct {
		changes
		want string
	}{
		"only writer":             {changes{(*fixture).stopTasks}, "volume shop_data copy"},
		"several writers":         {changes{(*fixture).addReplica, (*fixture).stopTasks}, "volume shop_data blocked m1, w1 each have their own data"},
		"chosen writer":           {changes{(*fixture).addReplica, (*fixture).stopTasks, byName}, "volume shop_data copy"},
		"no history":              {changes{noHistory}, twin},
		"chosen, no history":      {changes{noHistory, byName}, "volume shop_data copy"},
		"copied, no history":      {changes{noHistory, (*fixture).hasCopy}, "volume shop_data compare"},
		"worker":                  {changes{worker}, twin},
		"worker's unused volume":  {changes{worker, all}, "volume old blocked another node"},
		"worker's project":        {changes{worker, all, func(f *fixture) { f.Volumes[3].Labels = map[string]string{projectLabel: "blog"} }}, "volume old copy"},
		"manager's unused volume": {changes{noHistory, all}, "volume old copy"},
		"one of several copied":   {changes{(*fixture).addReplica, (*fixture).stopTasks, (*fixture).hasCopy}, "volume shop_data blocked m1, w1 each"},
		"service's name":          {changes{(*fixture).moveTask, sameName, byName}, "volume shop_data blocked its data is not on this host"},
		"qualified name":          {changes{(*fixture).moveTask, sameName, func(f *fixture) { f.Names = []string{"volume=shop_data"} }}, "volume shop_data copy"},
		"stopped on another node": {changes{(*fixture).moveTask, (*fixture).stopTasks}, "node w1 manual has containers of shop_db"},
		"outdated loopback tag":   {changes{loopback, pushed, func(f *fixture) { f.Images[0].RepoDigests = nil }}, "image 127.0.0.1:5000/db:1 blocked the service runs another"},
		"written elsewhere":       {changes{(*fixture).moveTask, (*fixture).hasCopy}, "volume shop_data blocked service shop_db still writes to it on w1"},
		"written, unreadable":     {changes{unreadable, (*fixture).hasCopy}, "volume shop_data blocked stop service shop_db"},
		"copied, unreadable":      {changes{(*fixture).scaleDown, unreadable, (*fixture).hasCopy}, "volume shop_data present not compared"},
		"deployed, unreadable":    {changes{(*fixture).scaleDown, unreadable, (*fixture).hasCopy, mounted}, "volume shop_data blocked " + InUse},
		"deployed, elsewhere":     {changes{(*fixture).moveTask, (*fixture).stopTasks, (*fixture).hasCopy, mounted}, "volume shop_data blocked " + InUse},
		"task on another node":    {changes{(*fixture).moveTask}, "node w1 manual has containers of shop_db: use --plan there"},
		"task's own volume":       {changes{func(f *fixture) { f.Containers[0].Mounts[0].Name = anonymous }}, stopCommand + " shop_db"},
		"untagged loopback image": {changes{func(f *fixture) { f.db().ContainerSpec.Image = "localhost/db" + digest }}, "manual muster's nodes cannot reach"},
		"earlier task on a worker": {changes{worker, pushed, func(f *fixture) {
			labels := map[string]string{stack.Label: "shop", serviceLabel: "shop_db"}
			f.Containers = []container.Summary{
				{Created: 2, Labels: labels, Image: "127.0.0.1:5000/db:1" + digest},
				{Created: 1, Labels: labels, Image: "127.0.0.1:5000/db:1@sha256:" + anonymous},
			}
		}}, "image 127.0.0.1:5000/db:1 copy"},
		"loopback registry":     {changes{loopback, pushed}, "image 127.0.0.1:5000/db:1 copy"},
		"absent loopback image": {changes{loopback}, "image 127.0.0.1:5000/db:1 blocked muster's nodes cannot reach"},
	} {
		f := shop()
		for _, change := range test.changes {
			change(f)
		}
		if rows := f.rows(t); !strings.Contains(rows, test.want) {
			t.Errorf("%s: want %q in:\n%s", name, test.want, rows)
		}
	}
}

func TestNetworkOfAnotherStackIsListed(t *testing.T) {
	for owner, want := range map[string]bool{"traefik": true, "shop": false} {
		f := shop()
		f.Names = []string{"shop_db"}
		f.Networks = []network.Summary{{Network: network.Network{ID: "n1", Name: "proxy", Driver: "overlay", Labels: map[string]string{stack.Label: owner}}}}
		f.db().Networks = []swarm.NetworkAttachmentConfig{{Target: "n1"}}
		if rows := f.rows(t); strings.Contains(rows, "network proxy manual") != want {
			t.Errorf("a network of %s: want listed to be %t:\n%s", owner, want, rows)
		}
	}
}

func TestSecretPaths(t *testing.T) {
	for target, want := range map[string]string{"pw": "/run/secrets/pw", "/etc/pw": "/etc/pw"} {
		f := shop()
		f.db().ContainerSpec.Secrets[0].File.Name = target
		if diff := cmp.Diff([]Mount{{"c1", want}}, f.plan(t)[0].Mounts); diff != "" {
			t.Error(diff)
		}
	}
}

func TestInvalidRequests(t *testing.T) {
	for want, r := range map[string]Request{
		`config "shpo" on this host`: {Names: []string{"shop", "shpo"}},
		`has no volume "old"`:        {Names: []string{"shop"}, Skip: []Object{{Volume, "old"}}},
		`has no volume "odl"`:        {Rename: map[string]string{"odl": "new"}},
		"would both be named":        {Rename: map[string]string{"old": "shop_data"}},
	} {
		f := shop()
		if _, err := New(f.Source, f.dst, r); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a usage error with %q", err, want)
		}
	}
}
