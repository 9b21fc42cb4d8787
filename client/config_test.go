package client

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
)

func TestPrecedenceOfContexts(t *testing.T) {
	vars := map[string]string{"HOME": t.TempDir()}
	cfg := Config{Getenv: func(name string) string { return vars[name] }}
	for _, name := range []string{"current", "variable", "flag"} {
		if err := cfg.Contexts().Create(contexts.Context{Name: name, Hosts: []endpoint.Endpoint{{Scheme: endpoint.SSH, Addr: name}}}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want string) {
		t.Helper()
		if c, err := cfg.Selected(); !strings.Contains(fmt.Sprint(c.Hosts, err), want) {
			t.Errorf("selected %v, %v; want %s", c.Hosts, err, want)
		}
	}
	expect(DefaultHost)
	if err := cfg.Contexts().Use("current"); err != nil {
		t.Fatal(err)
	}
	expect("ssh://current")
	for _, step := range [][3]string{
		{hostVar, "tcp://host", "tcp://host:2377"},
		{contextVar, "missing", `no context "missing"`},
		{contextVar, "variable", "ssh://variable"},
		{contextDataVar, "{", "MUSTER_CONTEXT_DATA: not a context"},
		{contextDataVar, `{"hosts":["ssh://data"]}`, "ssh://data"},
	} {
		vars[step[0]] = step[1]
		expect(step[2])
	}
	cfg.Context = "flag"
	expect("ssh://flag")
	cfg.Host = "unix:///flag"
	expect("cannot be used together")
	cfg.Context = ""
	expect("unix:///flag")
}
