package builder

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/image/buildconfig"
	"github.com/muster/muster/internal/wait"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// wellBehaved follows the builder's protocol, and counts its runs.
const wellBehaved = `mkdir -p state/default run/default; rm -f state/default/usage.pb; touch run/default/http.sock
echo >>runs; echo ready; while read -r _; do :; done; touch state/default/usage.pb`

// newService returns a service whose builder is a shell script, and a function that counts the script's runs.
func newService(t *testing.T, script string, idle time.Duration) (s *Service, runs func() int) {
	t.Helper()
	dir := t.TempDir()
	binary, state, run := filepath.Join(dir, "builder"), filepath.Join(dir, "state"), filepath.Join(dir, "run")
	if err := os.WriteFile(binary, fmt.Appendf(nil, "#!/bin/sh\ncd '%s'\n%s\n", dir, script), 0o700); err != nil {
		t.Fatal(err)
	}
	s = New(Config{
		Builder: buildconfig.Config{StateDir: state, RunDir: run}, Idle: idle, Log: slog.New(slog.DiscardHandler),
		Locate: func(string) (string, error) { return binary, nil },
	})
	t.Cleanup(s.Close)
	return s, func() int {
		lines, _ := os.ReadFile(filepath.Join(dir, "runs"))
		return len(lines)
	}
}

func awaitCleanExit(t *testing.T, b *instance) {
	t.Helper()
	if _, err := wait.Retry(t.Context(), wait.Exact(time.Millisecond, 20*time.Millisecond), 10*time.Second, func() (os.FileInfo, error) {
		return os.Stat(b.cfg.UsageFile())
	}); err != nil {
		t.Fatal(err)
	}
}

func TestIdleBuilderNeverStopsUnderAClient(t *testing.T) {
	s, runs := newService(t, wellBehaved, time.Nanosecond)
	b := s.instance(adminBuilder)
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for range 20 {
				release, err := b.acquire(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				if _, err := os.Stat(b.cfg.UsageFile()); err == nil {
					t.Error("the builder exited while it had a client")
				}
				release()
			}
		})
	}
	clients.Wait()
	awaitCleanExit(t, b)

	before := runs()
	s.CleanUp(t.Context())
	if _, err := s.ListBuildCache(t.Context(), nil); err != nil || runs() != before {
		t.Errorf("a stopped builder was started %d times; error %v", runs()-before, err)
	}
}

func TestKilledBuilderIsRunOnceToCleanUp(t *testing.T) {
	s, runs := newService(t, wellBehaved, time.Hour)
	b := s.instance(adminBuilder)
	release, err := b.acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	b.process.Kill()
	awaitCleanExit(t, b)
	if runs() != 2 {
		t.Errorf("%d runs, want 2", runs())
	}
}

func TestFailedStartReportsTheCause(t *testing.T) {
	s, _ := newService(t, "echo the disk is full >&2; exit 1", time.Hour)
	if _, err := s.instance(adminBuilder).acquire(t.Context()); err == nil || !strings.Contains(err.Error(), "did not start: the disk is full") {
		t.Errorf("error %v", err)
	}
	s.Close()
	if _, err := s.instance("other").acquire(t.Context()); !errdefs.IsUnavailable(err) {
		t.Errorf("after Close: error %v", err)
	}
}

func TestRestrictedBuilderWithoutItsUserStoresNothing(t *testing.T) {
	s, _ := newService(t, wellBehaved, time.Hour)
	s.cfg.AddImage = func(context.Context, ocispec.Descriptor, []string, bool) error {
		t.Error("the image was stored")
		return nil
	}
	for _, names := range [][]string{nil, {"web"}} {
		if _, err := s.AddBuiltImage(t.Context(), &standalonepb.AddBuiltImageRequest{Builder: "0123", Names: names}); !errdefs.IsPermissionDenied(err) {
			t.Errorf("names %q: error %v", names, err)
		}
	}
}
