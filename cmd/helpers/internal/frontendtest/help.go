// Package frontendtest has the checks that apply to the commands of every helper program.
package frontendtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

// CheckHelp checks that a program has the given top-level commands, and that no help text refers to Docker's programs
// or manual. An upgrade of Docker's packages can change both the commands and their help.
func CheckHelp(t *testing.T, commands func(*command.DockerCli) []*cobra.Command, want string) {
	t.Helper()
	docker, err := command.NewDockerCli()
	if err != nil {
		t.Fatal(err)
	}
	root := frontend.Root(commands(docker)...)
	var names []string
	for _, cmd := range root.Commands() {
		names = append(names, cmd.Name())
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("the commands are %q, want %q", got, want)
	}
	foreign := regexp.MustCompile(`.*(docker[ -](compose|buildx|run|cp|container)|docker\.com|Desktop).*`)
	for queue := root.Commands(); len(queue) > 0; queue = append(queue[1:len(queue):len(queue)], queue[0].Commands()...) {
		var help strings.Builder
		root.SetOut(&help)
		if err := queue[0].Help(); err != nil || !strings.HasPrefix(help.String(), "Usage: "+queue[0].CommandPath()) {
			t.Errorf("help of %s: %v\n%s", queue[0].CommandPath(), err, help.String())
		}
		if line := foreign.FindString(help.String()); line != "" {
			t.Errorf("help of %s: %s", queue[0].CommandPath(), line)
		}
	}
}
