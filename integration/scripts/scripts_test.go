package scripts

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/goldentest"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestScripts(t *testing.T) {
	files, err := filepath.Glob("*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts found", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(file, ".txtar"), func(t *testing.T) {
			t.Parallel()
			cfg := cluster.Config{Managers: 1, Workers: 2, Idle: 1, Mixed: true, Generic: genericResources(), Devices: nodeDevices()}
			cfg.KeepStats = file == "stats.txtar"
			cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
				s := scenario{ctx, c, new(strings.Builder)}
				testscript.RunT(inlineT{c.T()}, testscript.Params{Files: []string{file}, Cmds: s.commands()})
				if s.recorded.Len() > 0 {
					goldentest.Compare(c.T(), strings.TrimSuffix(file, ".txtar")+".golden", s.recorded.String())
				}
			})
		})
	}
}

// genericResources returns the workers' generic resources.
func genericResources() map[string][]string {
	return map[string][]string{"w1": {"gpu=2"}, "w2": {"ssd=disk1", "ssd=disk2", "nvidia.com/gpu=GPU-a", "nvidia.com/gpu=GPU-b"}}
}

// nodeDevices returns the nodes' devices.
func nodeDevices() map[string][]string {
	return map[string][]string{
		"m1": {"/dev/fuse", "/dev/net/tun"},
		"w1": {"/dev/fuse", "/dev/kvm", "/dev/net/tun"},
		"w2": {"/dev/fuse", "/dev/net/tun", "nvidia.com/gpu=GPU-a", "nvidia.com/gpu=GPU-b", "nvidia.com/gpu=all"},
	}
}

// inlineT is a test whose subtests run immediately and inline, because a fake-time bubble does not
// support subtests.
type inlineT struct{ *testing.T }

// Parallel implements testscript.T.
func (inlineT) Parallel() {}

// Run implements testscript.T.
func (t inlineT) Run(_ string, f func(testscript.T)) { f(t) }

// Verbose implements testscript.T.
func (inlineT) Verbose() bool { return testing.Verbose() }

// scenario is the state that a script's commands act on.
type scenario struct {
	ctx     context.Context
	cluster *cluster.Cluster
	// recorded are the exchanges with the Engine API that go into the golden file.
	recorded *strings.Builder
}

// verb is a script command. The boolean argument of its function is true if the command must fail.
type verb struct {
	usage string
	least int // minimum number of arguments
	do    func(ts *testscript.TestScript, fails bool, args []string)
}

func (s scenario) commands() map[string]func(*testscript.TestScript, bool, []string) {
	commands := make(map[string]func(*testscript.TestScript, bool, []string))
	for name, v := range map[string]verb{
		"muster": {"muster [@NODE] STATUS ARGS... [< FILE]", 2, s.muster},
		"api":    {"api " + apiUsage, 3, s.api},
		"record": {"record " + apiUsage, 3, s.record},
		"pick":   {"pick VAR PATH", 2, pick},
		"join":   {"join NODE FILE", 2, s.join},
		"image":  {"image NAME [KEY=VALUE...]", 1, s.image},
		"use":    {"use SERVICE CORES MIB [BYTES]", 3, s.use},
		"pass":   {"pass DURATION", 1, s.pass},
		"crash":  {"crash NODE", 1, s.crash},
		"boot":   {"boot NODE", 1, s.boot},
	} {
		commands[name] = func(ts *testscript.TestScript, fails bool, args []string) {
			if len(args) < v.least || fails && name != "join" {
				ts.Fatalf("usage: %s", v.usage)
			}
			v.do(ts, fails, args)
		}
	}
	return commands
}

// host returns the host with the given name.
func (s scenario) host(ts *testscript.TestScript, name string) *cluster.Node {
	n := s.cluster.Nodes[name]
	if n == nil {
		ts.Fatalf("unknown node %s", name)
	}
	return n
}

func (s scenario) muster(ts *testscript.TestScript, _ bool, args []string) {
	on := s.host(ts, "m1")
	if name, ok := strings.CutPrefix(args[0], "@"); ok {
		on, args = s.host(ts, name), args[1:]
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	input := ""
	if n := len(args) - 2; args[n] == "<" {
		args, input = args[:n], ts.ReadFile(args[n+1])
	}
	s.run(ts, on, want, input, args[1:]...)
}

// run runs a command and checks its exit status.
func (s scenario) run(ts *testscript.TestScript, on *cluster.Node, want int, input string, args ...string) {
	s.cluster.WorkDir = ts.MkAbs(".")
	s.cluster.Environment = map[string]string{"DOCKER_CONFIG": ts.MkAbs("docker")}
	r := on.MusterWith(s.ctx, input, args...)
	_, err := ts.Stdout().Write([]byte(r.Out))
	ts.Check(err)
	_, err = ts.Stderr().Write([]byte(r.Err))
	ts.Check(err)
	if r.Status != want {
		ts.Fatalf("exit status %d, want %d", r.Status, want)
	}
}

// join joins a host to the cluster with the token in a file.
func (s scenario) join(ts *testscript.TestScript, fails bool, args []string) {
	want := 0
	if fails {
		want = 1
	}
	s.run(ts, s.host(ts, args[0]), want, "", "swarm", "join",
		"--token", strings.TrimSpace(ts.ReadFile(args[1])), s.cluster.Nodes["m1"].ControlAddr())
}

// image sets the behavior of an image's tasks.
func (s scenario) image(ts *testscript.TestScript, _ bool, args []string) {
	var b executortest.Behaviour
	for _, arg := range args[1:] {
		key, value, _ := strings.Cut(arg, "=")
		var err error
		switch key {
		case "exit": // exit status; after one second unless "after" is set
			var code int
			code, err = strconv.Atoi(value)
			b.ExitAfter, b.Exit = cmp.Or(b.ExitAfter, time.Second), executor.Exit{Code: int32(code)}
		case "after":
			b.ExitAfter, err = time.ParseDuration(value)
		case "start": // start delay
			b.StartDelay, err = time.ParseDuration(value)
		case "stop": // stop delay
			b.StopDelay, err = time.ParseDuration(value)
		case "reject":
			b.PrepareErr = errors.New(value)
		default:
			ts.Fatalf("unknown image behavior %q", key)
		}
		ts.Check(err)
	}
	for _, n := range s.cluster.Nodes {
		n.Runtime.Script(args[0], b)
	}
}

// use sets the resource usage of each task of a service.
func (s scenario) use(ts *testscript.TestScript, _ bool, args []string) {
	n := make([]float64, len(args))
	for i, arg := range args[1:] {
		var err error
		n[i], err = strconv.ParseFloat(arg, 64)
		ts.Check(err)
	}
	cluster.SetUsage(s.cluster, args[0], cluster.Usage{Cores: n[0], MemoryBytes: uint64(n[1]) << 20, Sent: n[2]})
}

func (s scenario) pass(ts *testscript.TestScript, _ bool, args []string) {
	d, err := time.ParseDuration(args[0])
	ts.Check(err)
	time.Sleep(d)
}

// crash powers a host off.
func (s scenario) crash(ts *testscript.TestScript, _ bool, args []string) {
	s.cluster.PowerOff(s.host(ts, args[0]))
}

func (s scenario) boot(ts *testscript.TestScript, _ bool, args []string) {
	s.cluster.Restart(s.host(ts, args[0]))
}
