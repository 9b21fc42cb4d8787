package crun

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/host/cgroup"
)

const (
	testID         = "selftest"
	commandTimeout = 30 * time.Second
)

// Config describes the installation to test.
type Config struct {
	// Path is the result of [Find].
	Path string
	// Wrapper is the result of [WriteWrapper].
	Wrapper string
	// Dir is created for the test and removed afterward.
	Dir string
	// Cgroup and AppArmorProfile are the node's settings for containers.
	Cgroup          cgroup.Parent
	AppArmorProfile string
}

// SelfTest runs the probe command of the current binary in a container. A version check would not be enough, because
// support for seccomp, systemd and the host's cgroups depends on how crun was built.
func SelfTest(ctx context.Context, cfg Config) (Runtime, error) {
	if cfg.runProbe(ctx, recursiveReadOnly) == nil {
		return Runtime{path: cfg.Wrapper, mountSetattr: true}, nil
	}
	if err := cfg.runProbe(ctx, "ro"); err != nil {
		return Runtime{}, fmt.Errorf("%s failed the self-test: %w", cfg.Path, err)
	}
	return Runtime{path: cfg.Wrapper}, nil
}

// runProbe runs the probe, whose binary is mounted with the given option.
func (c Config) runProbe(ctx context.Context, mountOption string) (err error) {
	s, err := c.spec(ctx, mountOption)
	if err != nil {
		return err
	}
	config, err := json.Marshal(s)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, c.cleanUp(context.WithoutCancel(ctx))) }()
	if err := os.MkdirAll(filepath.Join(c.Dir, s.Root.Path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.Dir, "config.json"), config, 0o600); err != nil {
		return err
	}
	output, err := c.run(ctx, "run", "--bundle", c.Dir, testID)
	if err == nil && !strings.Contains(output, probePassed) {
		return errors.New("the container did not run")
	}
	return err
}

func (c Config) spec(ctx context.Context, mountOption string) (*specs.Spec, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the muster binary: %w", err)
	}
	s, err := oci.GenerateSpec(namespaces.WithNamespace(ctx, testID), nil, &containers.Container{ID: testID},
		oci.WithMounts([]specs.Mount{{Destination: "/muster", Type: "bind", Source: self, Options: []string{"rbind", "ro", mountOption}}}),
		oci.WithProcessArgs("/muster", probeCommand, c.Cgroup.Path(testID)),
		oci.WithApparmorProfile(c.AppArmorProfile),
		oci.WithCapabilities(nil))
	if err != nil {
		return nil, fmt.Errorf("build OCI spec: %w", err)
	}
	if s.Linux.Seccomp, err = seccomp.GetDefaultProfile(s); err != nil {
		return nil, fmt.Errorf("build seccomp profile: %w", err)
	}
	c.Cgroup.Place(s, testID, cgroup.Stop{Signal: syscall.SIGKILL})
	Runtime{path: c.Wrapper, mountSetattr: true}.Adapt(s, false)
	return s, nil
}

// cleanUp also removes a container that an interrupted test has left behind.
func (c Config) cleanUp(ctx context.Context) error {
	err := cgroup.NewTree("/sys/fs/cgroup", c.Cgroup).Remove(ctx, testID, func() error {
		_, err := c.run(ctx, "delete", "--force", testID)
		return err
	})
	return errors.Join(err, os.RemoveAll(c.Dir))
}

// run runs a command of crun, and returns its output as one line.
func (c Config) run(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	flags := []string{"--root", filepath.Join(c.Dir, "state")}
	if c.Cgroup.IsSlice() {
		flags = append(flags, "--systemd-cgroup")
	}
	cmd := exec.CommandContext(ctx, c.Wrapper, append(flags, args...)...)
	cmd.WaitDelay = commandTimeout // the container inherits the output pipe
	raw, err := cmd.CombinedOutput()
	output := strings.Join(strings.Fields(string(raw)), " ")
	if err != nil {
		return "", fmt.Errorf("%s (%w)", output, err)
	}
	return output, nil
}
