package spec

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
)

func TestSameTask(t *testing.T) {
	const a, b = "sha256:1111111111111111111111111111111111111111111111111111111111111111", "sha256:2222222222222222222222222222222222222222222222222222222222222222"
	restart := func(r *clusterpb.RestartPolicy) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { s.Restart = r }
	}
	main := func(f func(*clusterpb.ContainerSpec)) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { f(pod.Main(s)) }
	}
	limits := func(names ...string) func(*clusterpb.TaskSpec) {
		return main(func(c *clusterpb.ContainerSpec) {
			for _, n := range names {
				c.Ulimits = append(c.Ulimits, &clusterpb.Ulimit{Name: n, Soft: 1, Hard: 2})
			}
		})
	}
	in := func(networks ...*clusterpb.AttachmentSpec) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { s.Networks = networks }
	}
	front, back, called := &clusterpb.AttachmentSpec{Network: "front"}, &clusterpb.AttachmentSpec{Network: "back"}, &clusterpb.AttachmentSpec{Network: "back", Aliases: []string{"db"}}
	tests := map[string]struct {
		one, other func(*clusterpb.TaskSpec)
		same       bool
	}{
		"no change":          {nil, nil, true},
		"restart any":        {nil, restart(&clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_ANY}), true},
		"restart on failure": {nil, restart(&clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_ON_FAILURE}), false},
		"the default delays": {nil, restart(&clusterpb.RestartPolicy{Delay: durationpb.New(5 * time.Second), MaxDelay: durationpb.New(5 * time.Minute), Window: durationpb.New(0)}), true},
		"no delay":           {nil, restart(&clusterpb.RestartPolicy{Delay: durationpb.New(0)}), false},
		"default grace period and drain timeout": {nil, main(func(c *clusterpb.ContainerSpec) {
			c.StopGracePeriod, c.DrainTimeout = durationpb.New(10*time.Second), durationpb.New(10*time.Second)
		}), true},
		"zero grace period":            {nil, main(func(c *clusterpb.ContainerSpec) { c.StopGracePeriod = durationpb.New(0) }), false},
		"explicit init false":          {nil, main(func(c *clusterpb.ContainerSpec) { c.Init = new(bool) }), true},
		"init enabled":                 {nil, main(func(c *clusterpb.ContainerSpec) { c.Init = new(true) }), false},
		"signal by name and by number": {main(func(c *clusterpb.ContainerSpec) { c.StopSignal = "SIGQUIT" }), main(func(c *clusterpb.ContainerSpec) { c.StopSignal = "3" }), true},
		"explicit stop signal":         {nil, main(func(c *clusterpb.ContainerSpec) { c.StopSignal = "SIGTERM" }), false},
		"explicit user":                {nil, main(func(c *clusterpb.ContainerSpec) { c.User = "root" }), false},
		"ulimits in another order":     {limits("nofile", "core"), limits("core", "nofile"), true},
		"another ulimit":               {limits("nofile"), limits("core"), false},
		"capabilities in any order":    {main(func(c *clusterpb.ContainerSpec) { c.CapAdd = []string{"CAP_A", "CAP_B"} }), main(func(c *clusterpb.ContainerSpec) { c.CapAdd = []string{"CAP_B", "CAP_A", "CAP_A"} }), true},
		"arguments in another order":   {main(func(c *clusterpb.ContainerSpec) { c.Args = []string{"a", "b"} }), main(func(c *clusterpb.ContainerSpec) { c.Args = []string{"b", "a"} }), false},
		"files reordered, with explicit defaults": {
			main(func(c *clusterpb.ContainerSpec) {
				c.Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: "a"}, {Kind: file.Config, Name: "b"}}
			}), main(func(c *clusterpb.ContainerSpec) {
				c.Files = []*clusterpb.FileReference{{Kind: file.Config, Name: "b", Target: "/b"}, {Kind: file.Secret, Name: "a", Mode: new(uint32(0o444))}}
			}), true,
		},
		"another file target": {
			main(func(c *clusterpb.ContainerSpec) { c.Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: "a"}} }),
			main(func(c *clusterpb.ContainerSpec) {
				c.Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Target: "b"}}
			}), false,
		},
		"mounts reordered, with explicit defaults": {
			main(func(c *clusterpb.ContainerSpec) {
				c.Mounts = []*clusterpb.Mount{bindAt("/a", "/srv"), imageAt("/b", "web", "")}
			}), main(func(c *clusterpb.ContainerSpec) {
				srv := bindAt("/a/", "/srv/")
				srv.GetBind().Propagation, srv.GetBind().Recursion = clusterpb.BindMount_PROPAGATION_RPRIVATE, clusterpb.BindMount_RECURSION_ENABLED
				c.Mounts = []*clusterpb.Mount{imageAt("/b", "web@"+a, ""), srv}
			}), true,
		},
		"another volume": {
			main(func(c *clusterpb.ContainerSpec) { c.Mounts = []*clusterpb.Mount{volumeAt("/a", "data")} }),
			main(func(c *clusterpb.ContainerSpec) { c.Mounts = []*clusterpb.Mount{volumeAt("/a", "other")} }), false,
		},
		"an image by its digest":   {main(func(c *clusterpb.ContainerSpec) { c.Image = "web" }), main(func(c *clusterpb.ContainerSpec) { c.Image = "web@" + a }), true},
		"an image by another name": {main(func(c *clusterpb.ContainerSpec) { c.Image = "web" }), main(func(c *clusterpb.ContainerSpec) { c.Image = "docker.io/library/web:latest" }), true},
		"another image":            {main(func(c *clusterpb.ContainerSpec) { c.Image = "web" }), main(func(c *clusterpb.ContainerSpec) { c.Image = "web@" + b }), false},
		"networks in any order":    {in(front, back), in(back, front), true},
		"another network":          {in(front), in(back), false},
		"additional network":       {in(front), in(front, back), false},
		"other network aliases":    {in(back), in(called), true},
		"explicit default log driver": {
			func(s *clusterpb.TaskSpec) { s.Log = &clusterpb.LogDriver{Name: "local"} }, nil, true,
		},
		"same log size in another unit": {
			func(s *clusterpb.TaskSpec) {
				s.Log = &clusterpb.LogDriver{Name: "local", Options: map[string]string{"max-size": "1m"}}
			},
			func(s *clusterpb.TaskSpec) {
				s.Log = &clusterpb.LogDriver{Options: map[string]string{"max-size": "1024k"}}
			}, true,
		},
		"fewer log files":    {nil, func(s *clusterpb.TaskSpec) { s.Log = &clusterpb.LogDriver{Options: map[string]string{"max-file": "1"}} }, false},
		"another log driver": {nil, func(s *clusterpb.TaskSpec) { s.Log = &clusterpb.LogDriver{Name: "json-file"} }, false},
		"a log tag":          {nil, func(s *clusterpb.TaskSpec) { s.Log = &clusterpb.LogDriver{Options: map[string]string{"tag": "a"}} }, false},
		"no logs":            {nil, func(s *clusterpb.TaskSpec) { s.Log = &clusterpb.LogDriver{Name: "none"} }, false},
		"another placement": {nil, func(s *clusterpb.TaskSpec) {
			s.Placement = &clusterpb.Placement{Constraints: []string{"node.role==worker"}}
		}, false},
	}
	resolved := []*clusterpb.ResolvedImage{
		{Image: "web", Pinned: "web:latest@" + a},
		{Image: "web@" + a, Pinned: "web@" + a},
		{Image: "docker.io/library/web:latest", Pinned: "web:latest@" + a},
		{Image: "web@" + b, Pinned: "web@" + b},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			make := func(change func(*clusterpb.TaskSpec)) *clusterpb.TaskSpec {
				s := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web"}}}
				if change != nil {
					change(s)
				}
				return s
			}
			one, other := make(tt.one), make(tt.other)
			if got := SameTask(one, other, resolved, resolved); got != tt.same {
				t.Errorf("the same: %t, want %t", got, tt.same)
			}
			if !SameTask(one, one, resolved, resolved) || !SameTask(other, other, resolved, resolved) {
				t.Error("SameTask = false for a spec and itself")
			}
			if name == "another placement" && !SameButPlacement(one, other, resolved, resolved) {
				t.Error("SameButPlacement = false although only the placement differs")
			}
		})
	}
	if !SameTask(nil, nil, nil, nil) {
		t.Error("SameTask = false for two nil specs")
	}
}

func TestSamePorts(t *testing.T) {
	p, q := published(8081, 80), published(8082, 81)
	limited, host, hostLimited := published(8081, 80), published(8081, 80), published(8081, 80)
	limited.HostIp, limited.Allow = "10.0.0.5", []string{"10.0.0.0/8"}
	host.Mode, hostLimited.Mode, hostLimited.Allow = clusterpb.Port_MODE_HOST, clusterpb.Port_MODE_HOST, limited.GetAllow()
	for name, tt := range map[string]struct {
		a, b []*clusterpb.Port
		same bool
	}{
		"in another order":                  {[]*clusterpb.Port{p, q}, []*clusterpb.Port{q, p}, true},
		"additional port":                   {[]*clusterpb.Port{p}, []*clusterpb.Port{p, q}, false},
		"another port":                      {[]*clusterpb.Port{p}, []*clusterpb.Port{q}, false},
		"none":                              {nil, nil, true},
		"ingress port with an allow list":   {[]*clusterpb.Port{p}, []*clusterpb.Port{limited}, true},
		"host mode":                         {[]*clusterpb.Port{p}, []*clusterpb.Port{host}, false},
		"host-mode port with an allow list": {[]*clusterpb.Port{host}, []*clusterpb.Port{hostLimited}, false},
	} {
		if got := SamePorts(tt.a, tt.b); got != tt.same {
			t.Errorf("%s: %t", name, got)
		}
	}
}
