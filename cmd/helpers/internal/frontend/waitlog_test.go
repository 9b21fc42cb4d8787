package frontend

import (
	"io"
	"strings"
	"testing"

	containerdlog "github.com/containerd/log"
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
)

func TestFailedWaitIsReportedOnce(t *testing.T) {
	t.Setenv(hostVar, "unix:///nonexistent")
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	logger := containerdlog.L.Logger
	defer logger.SetOutput(logger.Out)
	for logged, want := range map[string]string{
		"error waiting for container: unexpected EOF": "muster: lost the connection to the daemon",
		"Error waiting for container: it was removed": "muster: wait for the container: it was removed",
	} {
		var out strings.Builder
		logger.SetOutput(&out)
		status := Program{
			Commands: func(*command.DockerCli) []*cobra.Command {
				return []*cobra.Command{{Use: "run", RunE: func(*cobra.Command, []string) error {
					logger.Error(logged)
					return cli.StatusError{StatusCode: exitCannotRun}
				}}}
			},
			Report: func(_ io.Writer, err error) int { return Report(&out, err) },
		}.Run([]string{"run"})
		if status != exitCannotRun || !strings.HasPrefix(out.String(), want) || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%s: status %d and %q", logged, status, out.String())
		}
	}
}
