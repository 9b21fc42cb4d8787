package cli_test

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/cli/command"
)

func TestChildProcessesBuildNoOtherCommands(t *testing.T) {
	for _, hidden := range []bool{true, false} {
		var hasService bool
		child := &cobra.Command{Use: "child", Hidden: hidden, Run: func(cmd *cobra.Command, _ []string) {
			found, _, _ := cmd.Root().Find([]string{"service"})
			hasService = found.Name() == "service"
		}}
		env, closeConn := command.NewEnv(strings.NewReader(""), os.Stdout, os.Stderr, "test")
		t.Cleanup(func() { _ = closeConn() })
		if status := cli.Run(t.Context(), env, []string{"child"}, child); status != 0 || hasService == hidden {
			t.Errorf("hidden %t: status %d, and the root has other commands: %t", hidden, status, hasService)
		}
	}
}
