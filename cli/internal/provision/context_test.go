package provision

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/sshconn"
)

func TestManagerIsAddedToTheContextOnce(t *testing.T) {
	env, _ := command.NewEnv(strings.NewReader(""), os.Stdout, os.Stderr, "test")
	dir := t.TempDir()
	env.Err, env.LookupEnv = io.Discard, func(name string) (string, bool) { return map[string]string{"MUSTER_CONTEXT_DIR": dir}[name], true }
	if err := env.Contexts().Put(contexts.Context{Name: "lab", Hosts: []endpoint.Endpoint{{Scheme: endpoint.SSH, Addr: "root@a"}}}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		addToContext(env, "lab", "c", &host{target: sshconn.Target{User: "admin", Host: "b"}, facts: facts{sudo: true}})
	}
	c, err := env.Contexts().Get("lab")
	if got, want := fmt.Sprint(c.Hosts, c.Cluster), "[ssh://root@a ssh://admin@b?sudo]c"; err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
