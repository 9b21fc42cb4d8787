package swarm

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

func TestLeaveDoesNotFallBackToAnotherManager(t *testing.T) {
	env, _ := command.NewEnv(strings.NewReader(""), os.Stdout, os.Stderr, "test")
	env.LookupEnv = func(name string) (string, bool) {
		return map[string]string{"MUSTER_CONTEXT_DATA": `{"hosts":["ssh://a","ssh://b"]}`}[name], true
	}
	cmd := onFirstHost(env, &cobra.Command{Use: "leave", RunE: func(*cobra.Command, []string) error { return nil }})
	if err := cmd.RunE(cmd, nil); err != nil {
		t.Fatal(err)
	}
	if c, err := env.Selected(); err != nil || len(c.Hosts) != 1 || c.Hosts[0].Addr != "a" {
		t.Errorf("the command may use %v, %v, want only ssh://a", c.Hosts, err)
	}
}
