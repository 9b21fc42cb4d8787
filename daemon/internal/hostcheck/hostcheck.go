// Package hostcheck tests the kernel and the state directory's file system, and describes the results as findings.
package hostcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/kernelfeature"
	"github.com/muster/muster/internal/host/kernelnet"
	"github.com/muster/muster/internal/wait"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor/confinement"
	"github.com/muster/muster/worker/trouble"
)

// retryPeriod is how often a failed test is repeated, so that a finding ends when a module is installed.
const retryPeriod = 5 * time.Second

// optionalPeriod replaces retryPeriod for optional features until one of their modules is loaded. Many hosts never get
// them, and each test creates a network namespace and runs modprobe.
const optionalPeriod = time.Hour

// Host holds the results of the tests.
type Host struct {
	// AppArmorFailure is the reason why containers have no profile although the host has AppArmor. Set it before the checks run.
	AppArmorFailure error

	machine     confinement.Machine
	snapshotDir string
	isMember    func() bool
	latest      atomic.Pointer[result]
	// tested is closed once latest is set.
	tested chan struct{}
}

type result struct {
	missing []kernelnet.Feature
	overlay error
}

// New returns an error if the kernel is too old to run the daemon. isMember reports whether the node is in a cluster.
// snapshotDir is on the file system of the containers' layers, or "" if containerd is external.
func New(snapshotDir string, isMember func() bool) (*Host, error) {
	fd, err := unix.PidfdOpen(os.Getpid(), unix.PIDFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("muster needs Linux 5.10 or later: pidfd_open: %w", err)
	}
	return &Host{machine: confinement.Inspect(), snapshotDir: snapshotDir, isMember: isMember, tested: make(chan struct{})}, unix.Close(fd)
}

// Run tests the host, and repeats the failed tests until they pass or ctx is done. The checks do not run the tests,
// because loading modules can exceed a check's timeout.
func (h *Host) Run(ctx context.Context) error {
	h.run(ctx, kernelnet.Missing, os.DirFS("/sys/module"))
	return nil
}

func (h *Host) run(ctx context.Context, test func([]kernelnet.Feature) []kernelnet.Feature, modules fs.FS) {
	ipv6 := kernelnet.MissingForIPv6()
	missing := test(kernelnet.Features())
	testedAt, loaded := time.Now(), 0
	errOverlay := checkOverlay(h.snapshotDir)
	h.latest.Store(&result{slices.Concat(missing, ipv6), errOverlay})
	close(h.tested)
	for (len(missing) > 0 || errOverlay != nil) && wait.Sleep(ctx, retryPeriod) {
		if len(missing) > 0 && (countLoaded(modules, missing) != loaded || h.required(ctx) != nil || time.Since(testedAt) >= optionalPeriod) {
			missing = test(missing)
			testedAt, loaded = time.Now(), countLoaded(modules, missing)
		}
		if errOverlay != nil {
			errOverlay = checkOverlay(h.snapshotDir)
		}
		h.latest.Store(&result{slices.Concat(missing, ipv6), errOverlay})
	}
}

func countLoaded(modules fs.FS, features []kernelnet.Feature) (n int) {
	for _, f := range features {
		if _, err := fs.Stat(modules, f.Module); err == nil {
			n++
		}
	}
	return n
}

// await returns the latest result, which is empty if ctx is done before the first tests are.
func (h *Host) await(ctx context.Context) *result {
	select {
	case <-h.tested:
	case <-ctx.Done():
	}
	return cmp.Or(h.latest.Load(), &result{})
}

// Checks returns the checks that report the results.
func (h *Host) Checks() []trouble.Check {
	const views = trouble.Status | trouble.Doctor
	bridges := func(ctx context.Context) error { return h.optional(ctx, kernelnet.BridgeNetworks) }
	return []trouble.Check{
		{Name: "kernel", Look: h.required, Before: views | trouble.Bridge},
		{Name: "storage", Look: func(ctx context.Context) error { return h.await(ctx).overlay }, Before: views | trouble.Bridge},
		{Name: "kernel", Look: bridges, Before: views | trouble.Bridge, Warning: true},
		{Name: "kernel", Look: h.degraded, Before: views, Warning: true},
	}
}

// UnlessUnsupported returns a probe that calls check, unless a missing kernel feature already explains its failure.
func (h *Host) UnlessUnsupported(check func() error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := check(); err != nil && h.required(ctx) == nil {
			return err
		}
		return nil
	}
}

// required returns an error if the kernel is missing a networking feature that the node cannot work without.
func (h *Host) required(ctx context.Context) error {
	uses := []kernelnet.Use{kernelnet.AllNetworks}
	if h.isMember() {
		uses = append(uses, kernelnet.ClusterNetworks)
	}
	return describe(whypb.Cause_CAUSE_KERNEL_UNSUPPORTED, h.await(ctx).missing, uses...)
}

func (h *Host) optional(ctx context.Context, use kernelnet.Use) error {
	return describe(whypb.Cause_CAUSE_KERNEL_FEATURE_MISSING, h.await(ctx).missing, use)
}

// degraded reports the features that the node runs without.
func (h *Host) degraded(ctx context.Context) error {
	const cause = whypb.Cause_CAUSE_KERNEL_FEATURE_MISSING
	errs := []error{h.optional(ctx, kernelnet.IPv6), h.optional(ctx, kernelnet.StickySessions)}
	if !h.isMember() {
		errs = append(errs, h.optional(ctx, kernelnet.ClusterNetworks))
	}
	for _, c := range h.machine.Missing {
		errs = append(errs, &finding.Error{Cause: cause, Key: c.Name, Text: c.Problem(), Remedy: c.Remedy() + "."})
	}
	if !h.machine.Seccomp {
		errs = append(errs, &finding.Error{
			Cause: cause, Key: kernelfeature.Seccomp, Text: "containers run without a system call filter, because seccomp is missing",
			Remedy: "Boot a kernel with CONFIG_SECCOMP_FILTER.",
		})
	}
	if h.AppArmorFailure != nil {
		errs = append(errs, &finding.Error{
			Cause: cause, Key: "apparmor", Text: "containers run without an AppArmor profile: " + h.AppArmorFailure.Error(),
			Remedy: "Install or repair apparmor_parser (apt install apparmor), and restart the daemon. Only new containers get the profile.",
		})
	}
	return errors.Join(errs...)
}

// describe returns one finding for all missing features with the given uses, or nil if there are none.
func describe(cause whypb.Cause, missing []kernelnet.Feature, uses ...kernelnet.Use) error {
	var options, modules []string
	for _, f := range missing {
		if !slices.Contains(uses, f.Use) {
			continue
		}
		options = append(options, "CONFIG_"+f.Option)
		if f.Module != "" {
			modules = append(modules, f.Module)
		}
	}
	if len(options) == 0 {
		return nil
	}
	use := uses[len(uses)-1]
	remedy := "Boot a kernel that has these options."
	if len(modules) == len(options) {
		remedy = moduleRemedy(modules...)
	}
	if use == kernelnet.IPv6 {
		remedy += " Then restart the daemon."
	}
	text := fmt.Sprintf("%s do not work, because the kernel is missing %s", use, strings.Join(options, ", "))
	return &finding.Error{Cause: cause, Key: string(use), Text: text, Remedy: remedy}
}

func moduleRemedy(modules ...string) string {
	return "Install and load the modules (modprobe -a " + strings.Join(modules, " ") + "), or boot a kernel that has them. " +
		"After a kernel upgrade, reboot. In a system container, load them on its host."
}

// MissingFeatures returns the names of the confinement features that the kernel does not provide.
func (h *Host) MissingFeatures() (names []string) {
	for _, c := range h.machine.Missing {
		names = append(names, c.Name)
	}
	if !h.machine.Swap {
		names = append(names, kernelfeature.Swap)
	}
	if !h.machine.Seccomp {
		names = append(names, kernelfeature.Seccomp)
	}
	return names
}
