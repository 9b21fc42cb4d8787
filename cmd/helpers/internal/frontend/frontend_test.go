package frontend

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/docker/cli/cli"
)

func TestReport(t *testing.T) {
	for _, tt := range []struct {
		err    error
		text   string
		status int
	}{
		{errors.New("Error response from daemon: No such container: a"), "muster: No such container: a\n", 1},
		{cli.StatusError{StatusCode: 127, Status: "docker: not found\n\nRun 'docker run --help' for more information"}, "muster: not found\n", 127},
		{errors.New("validating c.yaml: services.a.prots false schema"), "muster: validating c.yaml: services.a.prots: unknown key\n", 1},
		{cli.StatusError{StatusCode: 7}, "", 7},
		{fmt.Errorf("request: %w", signalError{syscall.SIGTERM}), "", 143},
		{context.Canceled, "", 0},
	} {
		var text strings.Builder
		if status := Report(&text, tt.err); status != tt.status || text.String() != tt.text {
			t.Errorf("%q: %q and status %d, want %q and %d", tt.err, text.String(), status, tt.text, tt.status)
		}
	}
}

func TestDockerSettingsDoNotRedirect(t *testing.T) {
	own := "unix://" + t.TempDir() + "/own.sock"
	t.Setenv(hostVar, own)
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("DOCKER_HOST", "unix://"+t.TempDir()+"/other.sock")
	t.Setenv("DOCKER_CONTEXT", "other")
	t.Setenv("DOCKER_TLS_VERIFY", "1")
	docker, err := connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if to := docker.DockerEndpoint(); to.Host != own || to.TLSData != nil {
		t.Errorf("the endpoint is %+v, want %s without TLS", to, own)
	}
}
