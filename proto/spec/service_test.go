package spec

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func valid() *clusterpb.ServiceSpec {
	return &clusterpb.ServiceSpec{
		Name: "web",
		Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 3}},
		Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "nginx:latest"}}},
	}
}

func makeGlobal(s *clusterpb.ServiceSpec) {
	s.Mode = &clusterpb.ServiceSpec_Global{Global: new(clusterpb.GlobalMode)}
}

// TestValidationErrorIsDeterministic checks that a spec with several errors always reports the same one.
func TestValidationErrorIsDeterministic(t *testing.T) {
	bad := durationpb.New(-time.Second)
	labels := map[string]string{"a b": "", "c d": "", "e f": "", "=": ""}
	tests := map[string]struct {
		change func(*clusterpb.ServiceSpec)
		want   string
	}{
		"container durations": {func(s *clusterpb.ServiceSpec) {
			pod.Main(s.Task).StopGracePeriod, pod.Main(s.Task).DrainTimeout = bad, bad
		}, "stop grace period -1s"},
		"health check durations": {func(s *clusterpb.ServiceSpec) {
			pod.Main(s.Task).Health = &clusterpb.HealthCheck{Interval: bad, Timeout: bad, StartPeriod: bad, StartInterval: bad}
		}, "health interval -1s"},
		"restart durations": {func(s *clusterpb.ServiceSpec) {
			s.Task.Restart = &clusterpb.RestartPolicy{Delay: bad, MaxDelay: bad, Window: bad}
		}, "restart delay -1s"},
		"update durations": {func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{Delay: bad, Monitor: bad} }, "update delay -1s"},
		"labels":           {func(s *clusterpb.ServiceSpec) { s.Labels = labels }, `service label "="`},
		"container labels": {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Labels = labels }, `container label "="`},
		"sysctls":          {func(s *clusterpb.ServiceSpec) { s.Task.Sysctls = map[string]string{"a": "", "b": "", "c": ""} }, `sysctl "a"`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			for range 50 {
				s := valid()
				tt.change(s)
				if err := ValidateService(s); err == nil || !strings.HasPrefix(err.Error(), tt.want) {
					t.Fatalf("error = %v, want %s", err, tt.want)
				}
			}
		})
	}
	for range 50 {
		if err := ValidateNodeLabels(labels); err == nil || !strings.HasPrefix(err.Error(), `label "="`) {
			t.Fatalf("invalid node labels: unexpected error %v", err)
		}
	}
}

func TestValidateService(t *testing.T) {
	tests := map[string]struct {
		change func(*clusterpb.ServiceSpec)
		want   string // a part of the message, empty when valid
	}{
		"plain":                   {func(*clusterpb.ServiceSpec) {}, ""},
		"no name":                 {func(s *clusterpb.ServiceSpec) { s.Name = "" }, `service name ""`},
		"a name with dots":        {func(s *clusterpb.ServiceSpec) { s.Name = "a.b" }, `service name "a.b"`},
		"a name with underscores": {func(s *clusterpb.ServiceSpec) { s.Name = "stack_web" }, ""},
		"a name too long":         {func(s *clusterpb.ServiceSpec) { s.Name = strings.Repeat("a", 64) }, "1 to 63"},
		"no image":                {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "" }, "no image"},
		"a bad image":             {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "NGINX:::" }, `image "NGINX:::"`},
		"no container":            {func(s *clusterpb.ServiceSpec) { s.Task.Containers = nil }, "the task has 0 containers: 1 to 16 are allowed"},
		"two containers": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Containers = append(s.Task.Containers, &clusterpb.ContainerSpec{Image: "redis"})
			}, `container name "": use 1 to 40`,
		},
		"DNS server by name": {
			func(s *clusterpb.ServiceSpec) { s.Task.Dns = &clusterpb.DNSConfig{Servers: []string{"dns.example"}} }, `dns server "dns.example": use an IP address`,
		},
		"a host without an address": {func(s *clusterpb.ServiceSpec) { s.Task.Hosts = []string{"db db"} }, `host "db db": use an IP address, a space and a name`},
		"env without a name": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Env = []string{"=x"} }, `environment "=x"`,
		},
		"memory limit too low": {
			func(s *clusterpb.ServiceSpec) { s.Task.Limits = &clusterpb.Resources{MemoryBytes: 1 << 20} }, "at least 4 MiB",
		},
		"CPU reservation too low": {
			func(s *clusterpb.ServiceSpec) { s.Task.Reservations = &clusterpb.Resources{NanoCpus: 10} }, "at least 0.001",
		},
		"generic resource as a limit": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Limits = &clusterpb.Resources{Generic: []*clusterpb.GenericResource{{Kind: "gpu", Amount: 1}}}
			}, "limit of generic resource gpu: generic resources can only be reserved",
		},
		"generic resource reserved by name": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Reservations = &clusterpb.Resources{Generic: []*clusterpb.GenericResource{{Kind: "gpu", Names: []string{"u1"}}}}
			}, "generic resource gpu=u1: use an amount",
		},
		"a bad constraint": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.rol==worker"}}
			}, "node.rol",
		},
		"global": {makeGlobal, ""},
		"global, with max replicas per node": {
			func(s *clusterpb.ServiceSpec) {
				makeGlobal(s)
				s.Task.Placement = &clusterpb.Placement{MaxPerNode: 1}
			}, "max replicas per node 1: does not apply to a global service, which has one task on each node",
		},
		"global, spread": {
			func(s *clusterpb.ServiceSpec) {
				makeGlobal(s)
				s.Task.Placement = &clusterpb.Placement{Spread: []string{"node.labels.zone"}}
			}, "placement preference node.labels.zone: a global service",
		},
		"global, with canaries": {
			func(s *clusterpb.ServiceSpec) {
				makeGlobal(s)
				s.Update = &clusterpb.UpdateConfig{Canary: 2}
			}, "update canary 2: a global service",
		},
		"global, hostname from the slot": {
			func(s *clusterpb.ServiceSpec) {
				makeGlobal(s)
				s.Task.Hostname = "{{.Service.Name}}-{{.Task.Slot}}-{{.Node.ID}}-{{.Task.Slot}}"
			}, "hostname",
		},
		"a bad preference": {
			func(s *clusterpb.ServiceSpec) { s.Task.Placement = &clusterpb.Placement{Spread: []string{"zone"}} }, "zone",
		},
		"a bad toleration": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Placement = &clusterpb.Placement{Tolerations: []string{"gpu:maybe"}}
			}, `toleration "gpu:maybe"`,
		},
		"an affinity to itself": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Placement = &clusterpb.Placement{Affinities: []string{"service==" + strings.ToUpper(s.GetName())}}
			}, "that is the service itself",
		},
		"too many tolerations": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Placement = &clusterpb.Placement{Tolerations: make([]string, 65)}
			}, "65 tolerations or affinities: at most 64 of each",
		},
		"ratio above one": {
			func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{MaxFailureRatio: 1.5} }, "update max failure ratio 1.5",
		},
		"rolling back a rollback": {
			func(s *clusterpb.ServiceSpec) {
				s.Rollback = &clusterpb.UpdateConfig{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK}
			}, "use pause or continue",
		},
		"port out of range": {
			func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{published(8080, 70000)} }, "target port 70000",
		},
		"invalid host IP": {
			func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{restrictedPort("node1")} }, `host IP "node1": use an IP address`,
		},
		"invalid allow list prefix": {
			func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{restrictedPort("", "10.1.2.3/8")} }, "allowed clients 10.1.2.3/8: use 10.0.0.0/8",
		},
		"duplicate allow list prefix": {
			func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{restrictedPort("", "::/0", "::/0")} }, "port 80/tcp allows ::/0 twice",
		},
		"allow list too long": {
			func(s *clusterpb.ServiceSpec) {
				s.Ports = []*clusterpb.Port{restrictedPort("", make([]string, 257)...)}
			}, "port 80/tcp allows 257 prefixes: at most 256",
		},
		"host IP and allow list": {
			func(s *clusterpb.ServiceSpec) {
				s.Ports = []*clusterpb.Port{restrictedPort("10.0.0.5", "10.0.0.0/8", "fd00::/8")}
			}, "",
		},
		"port twice": {
			func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{published(80, 80), published(80, 81)} }, "port 80/tcp is published twice",
		},
		"two automatic ports": {
			func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{published(0, 80), published(0, 81)} }, "",
		},
		"two health checks": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Health = &clusterpb.HealthCheck{Http: "80", Tcp: 80} }, "one health check",
		},
		"negative grace period": {
			func(s *clusterpb.ServiceSpec) {
				pod.Main(s.Task).StopGracePeriod = durationpb.New(-time.Second)
			}, "stop grace period -1s",
		},
		"ratio is NaN": {
			func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{MaxFailureRatio: math.NaN()} }, "update max failure ratio NaN",
		},
		"CPU limit too high": {
			func(s *clusterpb.ServiceSpec) { s.Task.Limits = &clusterpb.Resources{NanoCpus: 100_000e9} }, "cpu limit 100000: at most 10000",
		},
		"memory limit too high": {
			func(s *clusterpb.ServiceSpec) { s.Task.Limits = &clusterpb.Resources{MemoryBytes: 1 << 62} }, "at most 1 PiB",
		},
		"unknown enum value": {
			func(s *clusterpb.ServiceSpec) {
				s.Ports = []*clusterpb.Port{{Target: 80, Published: 80, Protocol: 99, Mode: 1}}
			}, "protocol 99: this version supports",
		},
		"NUL in the environment": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Env = []string{"A=\x00"} }, `env "A=\x00": has a NUL character`,
		},
		"control characters in free text": {
			func(s *clusterpb.ServiceSpec) {
				c := pod.Main(s.Task)
				c.Env, c.Args, c.Labels = []string{"PS1=\x1b[31m\n$"}, []string{"-c", "a\nb"}, map[string]string{"note": "two\nlines"}
			}, "",
		},
		"hosts file injection via hostname": {
			func(s *clusterpb.ServiceSpec) { s.Task.Hostname = "a\n192.0.2.1 bank" }, `hostname "a\n192.0.2.1 bank": use one line`,
		},
		"hosts file injection via extra host": {func(s *clusterpb.ServiceSpec) { s.Task.Hosts = []string{"192.0.2.1 a\n192.0.2.1 bank"} }, "hosts "},
		"extra host with two names":           {func(s *clusterpb.ServiceSpec) { s.Task.Hosts = []string{"192.0.2.1 a bank"} }, `host "a bank"`},
		"resolv.conf injection via search domain": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Dns = &clusterpb.DNSConfig{Search: []string{"a\nnameserver 192.0.2.6"}}
			}, "search ",
		},
		"DNS option with a space": {
			func(s *clusterpb.ServiceSpec) { s.Task.Dns = &clusterpb.DNSConfig{Options: []string{"ndots:1 rotate"}} }, `dns option "ndots:1 rotate"`,
		},
		"a host name too long":    {func(s *clusterpb.ServiceSpec) { s.Task.Hostname = strings.Repeat("h", 64) }, "1 to 63 letters"},
		"a host name with spaces": {func(s *clusterpb.ServiceSpec) { s.Task.Hostname = "a b" }, `hostname "a b"`},
		"a host name with dots":   {func(s *clusterpb.ServiceSpec) { s.Task.Hostname = "db.example.com" }, ""},
		"non-namespaced sysctl": {
			func(s *clusterpb.ServiceSpec) { s.Task.Sysctls = map[string]string{"kernel.panic": "1"} }, `sysctl "kernel.panic"`,
		},
		"namespaced sysctls": {
			func(s *clusterpb.ServiceSpec) {
				s.Task.Sysctls = map[string]string{"net.core.somaxconn": "1", "kernel.shmmax": "1"}
			}, "",
		},
		"a label with a space": {
			func(s *clusterpb.ServiceSpec) { s.Labels = map[string]string{"x y": ""} }, `service label "x y"`,
		},
		"newline in a container label": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Labels = map[string]string{"a\nb": "1"} }, `labels "a\nb": use one line`,
		},
		"unknown signal":                        {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).StopSignal = "SIGNAL" }, `stop signal "SIGNAL"`},
		"negative signal":                       {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).StopSignal = "-9" }, `stop signal "-9": use`},
		"pids limit too high":                   {func(s *clusterpb.ServiceSpec) { s.Task.Limits = &clusterpb.Resources{Pids: 1<<22 + 1} }, "pids limit 4194305: use 0 for no limit, or 1 to 4194304"},
		"signal too high":                       {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).StopSignal = "9999" }, `stop signal "9999": use`},
		"highest signal":                        {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).StopSignal = "64" }, ""},
		"HTTP check of another host":            {withHealthCheck(&clusterpb.HealthCheck{Http: "80@evil.example:90/x"}), `health http "80@evil.example:90/x": use PORT[/PATH]`},
		"HTTP check of port 0":                  {withHealthCheck(&clusterpb.HealthCheck{Http: "0/x"}), `health http "0/x": use PORT[/PATH]`},
		"HTTP check with a named port":          {withHealthCheck(&clusterpb.HealthCheck{Http: "http/x"}), `health http "http/x": use PORT[/PATH]`},
		"HTTP check with an invalid path":       {withHealthCheck(&clusterpb.HealthCheck{Http: "80/%zz"}), `health http "80/%zz": use a URL path`},
		"HTTP check with @ in the path":         {withHealthCheck(&clusterpb.HealthCheck{Http: "80/@evil.example?a=b"}), ""},
		"CMD check without a command":           {withHealthCheck(&clusterpb.HealthCheck{Test: []string{"CMD"}}), "health test CMD: must be followed by a command"},
		"CMD-SHELL check with an empty command": {withHealthCheck(&clusterpb.HealthCheck{Test: []string{"CMD-SHELL", ""}}), "health test CMD-SHELL: must be followed by a command"},
		"real-time signal":                      {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).StopSignal = "RTMIN+3" }, ""},
		"malformed capability": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).CapAdd = []string{"cap_net admin"} }, `capability "cap_net admin"`,
		},
		"unknown capability": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).CapDrop = []string{"CAP_CHOWN", "CAP_NOSUCH"} }, `capability "CAP_NOSUCH": not a Linux capability`,
		},
		"non-canonical capability name": {
			func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).CapAdd = []string{"net_admin"} }, `capability "net_admin": use the name CAP_NET_ADMIN`,
		},
		"capabilities":                     {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).CapAdd = []string{"ALL", "CAP_BPF"} }, ""},
		"unknown ulimit":                   {ulimit("nosuch", 1, 1), `ulimit "nosuch": use one of core cpu`},
		"soft ulimit above hard":           {ulimit("nofile", 2, 1), "ulimit nofile: the soft limit 2 must not be above the hard limit 1"},
		"unlimited soft ulimit above hard": {ulimit("nofile", -1, 1), "ulimit nofile: the soft limit -1"},
		"ulimits":                          {ulimit("core", 0, -1), ""},
		"newline in the user":              {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).User = "a\nb" }, `user "a\nb"`},
		"an empty group":                   {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).User = "1000:" }, ""},
		"a user and group":                 {func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).User = "www-data:33" }, ""},
		"unsupported log driver":           {withLogDriver("gelf"), `log driver "gelf": use local, json-file, journald`},
		"unsupported log option":           {withLogDriver("json-file", "tags", "web"), `log option "tags": the driver json-file supports compress, env`},
		"a tag with an unknown field":      {withLogDriver("syslog", "tag", "{{.Nam}}"), "log option tag: unknown field .Nam: use one of .ID"},
		"log max-size of zero":             {withLogDriver("", "max-size", "0"), `log option max-size "0": use a positive size, such as 10m`},
		"small log max-size":               {withLogDriver("", "max-size", "10k"), ""},
		"invalid log max-size":             {withLogDriver("local", "max-size", "much"), `log option max-size "much": use a positive size`},
		"log max-file 0":                   {withLogDriver("local", "max-file", "0"), `log option max-file "0": use 1 to 1000`},
		"log limits with driver none":      {withLogDriver("none", "max-size", "1m"), `log option "max-size": the log driver none stores no logs`},
		"valid log limits":                 {withLogDriver("json-file", "max-size", "16k", "max-file", "1"), ""},
		"log driver none":                  {withLogDriver("none"), ""},
		"bake for a day": {
			func(s *clusterpb.ServiceSpec) {
				s.Update = &clusterpb.UpdateConfig{Bake: durationpb.New(24 * time.Hour)}
			}, "",
		},
		"bake for too long": {
			func(s *clusterpb.ServiceSpec) {
				s.Update = &clusterpb.UpdateConfig{Bake: durationpb.New(25 * time.Hour)}
			}, "update bake 25h0m0s: use 0s to 24h",
		},
		"negative bake": {
			func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{Bake: durationpb.New(-time.Second)} }, "update bake -1s",
		},
		"rollback with a bake time": {
			func(s *clusterpb.ServiceSpec) {
				s.Rollback = &clusterpb.UpdateConfig{Bake: durationpb.New(time.Second)}
			}, "a rollback has no",
		},
		"rollback with a port check": {
			func(s *clusterpb.ServiceSpec) { s.Rollback = &clusterpb.UpdateConfig{CheckPorts: new(false)} }, "a rollback has no port check",
		},
		"rollback that ignores traffic": {
			func(s *clusterpb.ServiceSpec) { s.Rollback = &clusterpb.UpdateConfig{IgnoreTraffic: true} }, "a rollback has no",
		},
		"more canaries than replicas": {
			func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{Canary: 4} }, "", // valid: such a rollout is blue-green
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid()
			tt.change(s)
			err := ValidateService(s)
			switch {
			case tt.want == "" && err != nil:
				t.Errorf("unexpected error: %v", err)
			case tt.want != "" && err == nil:
				t.Errorf("accepted, want an error about %s", tt.want)
			case tt.want != "" && (!strings.Contains(err.Error(), tt.want) || !errdefs.IsInvalidArgument(err)):
				t.Errorf("error %q (invalid argument: %v), want one about %s", err, errdefs.IsInvalidArgument(err), tt.want)
			}
		})
	}
}

func restrictedPort(hostIP string, allow ...string) *clusterpb.Port {
	p := published(80, 80)
	p.HostIp, p.Allow = hostIP, allow
	return p
}

func published(number, target uint32) *clusterpb.Port {
	return &clusterpb.Port{
		Protocol: clusterpb.Port_PROTOCOL_TCP, Published: number, Target: target, Mode: clusterpb.Port_MODE_INGRESS,
	}
}

func TestDefaults(t *testing.T) {
	if got := DrainTimeout(&clusterpb.ContainerSpec{DrainTimeout: durationpb.New(0)}); got != 0 {
		t.Errorf("a drain timeout of 0 became %s", got)
	}
	if got := DrainTimeout(nil); got != DefaultDrainTimeout {
		t.Errorf("an unset drain timeout became %s", got)
	}
	if got := Parallelism(&clusterpb.UpdateConfig{Parallelism: new(uint32)}); got != 0 {
		t.Errorf("parallelism 0, which means all, became %d", got)
	}
	if got := Parallelism(&clusterpb.UpdateConfig{}); got != 1 {
		t.Errorf("unset parallelism became %d", got)
	}
	if got := RestartMaxDelay(&clusterpb.RestartPolicy{Delay: durationpb.New(time.Hour)}); got != time.Hour {
		t.Errorf("maximum delay %s, want the initial delay of 1h", got)
	}
}

func TestValidateCluster(t *testing.T) {
	if err := ValidateCluster(&clusterpb.ClusterSpec{}); err != nil {
		t.Errorf("the defaults were rejected: %v", err)
	}
	if err := ValidateCluster(&clusterpb.ClusterSpec{CertExpiry: durationpb.New(time.Minute)}); !errdefs.IsInvalidArgument(err) {
		t.Errorf("certificate expiry of one minute: %v, want an invalid argument", err)
	}
	if err := ValidateCluster(&clusterpb.ClusterSpec{HeartbeatPeriod: durationpb.New(time.Millisecond)}); !errdefs.IsInvalidArgument(err) {
		t.Errorf("a heartbeat of 1ms: %v", err)
	}
}

func TestNodeLabels(t *testing.T) {
	for label, ok := range map[string]bool{
		"zone=a": true, "disk.type=ssd (fast)": true, "a=": true, "my zone=1": false, "a,b=1": false, "a\nb=1": false, "=1": false,
		"\x1b=1": false, "zone=\x1b": false, "zone=a\nb": false, "zone=ä": false,
	} {
		k, v, _ := strings.Cut(label, "=")
		if err := ValidateNode(&clusterpb.NodeSpec{Labels: map[string]string{k: v}}); (err == nil) != ok {
			t.Errorf("%q: %v", label, err)
		}
	}
}

func ulimit(name string, soft, hard int64) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		pod.Main(s.Task).Ulimits = []*clusterpb.Ulimit{{Name: name, Soft: soft, Hard: hard}}
	}
}

// withHealthCheck gives the service a health check.
func withHealthCheck(h *clusterpb.HealthCheck) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Health = h }
}

// withLogDriver sets the service's log driver. options are key and value pairs.
func withLogDriver(name string, options ...string) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		s.Task.Log = &clusterpb.LogDriver{Name: name, Options: make(map[string]string)}
		for pair := range slices.Chunk(options, 2) {
			s.Task.Log.Options[pair[0]] = pair[1]
		}
	}
}
