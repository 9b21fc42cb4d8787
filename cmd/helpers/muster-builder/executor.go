package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/buildkit/executor"
	"github.com/moby/buildkit/executor/oci"
	resourcetypes "github.com/moby/buildkit/executor/resources/types"
	"github.com/moby/buildkit/executor/runcexecutor"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/worker/base"

	"github.com/muster/muster/internal/host/apparmor"
	"github.com/muster/muster/internal/host/kernelfeature"
	"github.com/muster/muster/internal/image/buildconfig"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// runcScript is a wrapper that passes the state directory and other flags to runc. BuildKit's executor has no options
// for these flags.
const runcScript = "#!/bin/sh\nexec \"$MUSTER_RUNC\" --root \"$MUSTER_RUNC_ROOT\" %s\"$@\"\n"

// newExecutor returns an executor that calls runc directly, as Docker's executor does. If the steps ran through
// containerd, containerd would store each step's environment on disk, including the secrets that are mounted as
// variables.
func newExecutor(cfg buildconfig.Config, opt base.WorkerOpt, bridges standalonepb.BridgeServiceClient) (executor.Executor, error) {
	if err := errors.Join(os.Setenv("MUSTER_RUNC", cfg.Runc), os.Setenv("MUSTER_RUNC_ROOT", cfg.RuncRoot)); err != nil {
		return nil, err
	}
	scripts, err := mountScriptDir(cfg)
	if err != nil {
		return nil, fmt.Errorf("mount a tmpfs for runc's wrapper: %w", err)
	}
	cgroupfs, err := newRunc(cfg, opt, filepath.Join(scripts, "runc"), "", cfg.CgroupParent)
	e := stepExecutor{Executor: cgroupfs, cgroupfs: cgroupfs, bridges: bridges, restricted: cfg.Restricted, profile: cfg.AppArmorProfile, missing: kernelfeature.Detect()}
	if err == nil && !filepath.IsAbs(cfg.CgroupParent) {
		// BuildKit appends the step's ID, and runc creates the scope build-ID.scope.
		e.Executor, err = newRunc(cfg, opt, filepath.Join(scripts, "runc-systemd"), "--systemd-cgroup ", cfg.CgroupParent+":build:")
	}
	return e, err
}

// newRunc returns an executor that calls runc with the given flags, through a wrapper script that newRunc writes.
func newRunc(cfg buildconfig.Config, opt base.WorkerOpt, script, flags, cgroupParent string) (executor.Executor, error) {
	if err := os.WriteFile(script, fmt.Appendf(nil, runcScript, flags), 0o700); err != nil {
		return nil, err
	}
	return runcexecutor.New(runcexecutor.Opt{
		Root: bundlesDir(cfg), CommandCandidates: []string{script}, DefaultCgroupParent: cgroupParent,
		DNS:             &oci.DNSConfig{Nameservers: []string{nameServer}},
		OOMScoreAdj:     new(0), // do not inherit the daemon's protection from the OOM killer
		ApparmorProfile: cfg.AppArmorProfile,
		ResourceMonitor: opt.ResourceMonitor,
	}, opt.NetworkProviders)
}

// stepExecutor applies the step settings for which BuildKit has no entitlement or option.
type stepExecutor struct {
	executor.Executor
	// cgroupfs runs the steps of a build that sets --cgroup-parent. The flag's value is always a path, so these steps
	// need runc's cgroupfs driver even if the daemon's cgroup parent is a systemd slice.
	cgroupfs   executor.Executor
	bridges    standalonepb.BridgeServiceClient
	restricted bool
	profile    string
	missing    kernelfeature.Missing
}

// Run implements executor.Executor.
func (e stepExecutor) Run(ctx context.Context, id string, root executor.Mount, mounts []executor.Mount, process executor.ProcessInfo, started chan<- struct{}) (resourcetypes.Recorder, error) {
	var network string
	network, process.Meta.ExtraHosts = cutNetwork(process.Meta.ExtraHosts)
	switch {
	case e.restricted && process.Meta.CgroupParent != "":
		return nil, errNeedsAdmin("--cgroup-parent")
	case e.restricted && network != "":
		return nil, errNeedsAdmin("--network")
	case e.restricted && slices.ContainsFunc(process.Meta.Ulimit, raisesPriority):
		return nil, errNeedsAdmin("a ulimit for rtprio or nice")
	}
	if err := apparmor.Ensure(ctx, e.profile); err != nil {
		return nil, err
	}
	e.warnOfNetwork(ctx, process)
	for _, controller := range e.missing {
		if limits := withoutLimits(process.Meta.LinuxResources, controller.Name); !limits.EqualVT(process.Meta.LinuxResources) {
			process.Meta.LinuxResources = limits
			if process.Stderr != nil {
				_, _ = fmt.Fprintln(process.Stderr, "WARNING:", controller.Warning())
			}
		}
	}
	runc := e.Executor
	if process.Meta.CgroupParent != "" {
		runc = e.cgroupfs
	}
	return runc.Run(context.WithValue(ctx, networkKey{}, network), id, root, mounts, process, started)
}

// warnOfNetwork writes the findings that break a step's network to the step's output.
func (e stepExecutor) warnOfNetwork(ctx context.Context, process executor.ProcessInfo) {
	if process.Meta.NetMode != pb.NetMode_UNSET || process.Stderr == nil {
		return
	}
	checked, _ := e.bridges.CheckBridges(ctx, &standalonepb.CheckBridgesRequest{}) // the step may work anyway
	for _, warning := range checked.GetWarnings() {
		_, _ = fmt.Fprintln(process.Stderr, "WARNING:", warning)
	}
}

// withoutLimits returns a copy of a step's limits without those that need the given cgroup controller.
func withoutLimits(all *pb.LinuxResources, controller string) *pb.LinuxResources {
	if all == nil {
		return nil
	}
	l := all.CloneVT()
	switch controller {
	case kernelfeature.Memory:
		l.Memory, l.MemorySwap = 0, 0
	case kernelfeature.CPU:
		l.CpuShares = 0
	case kernelfeature.CPUQuota:
		l.CpuPeriod, l.CpuQuota = 0, 0
	case kernelfeature.CPUSet:
		l.CpusetCpus, l.CpusetMems = "", ""
	}
	return l
}

// raisesPriority reports whether a ulimit lets a step starve the daemon of CPU. BuildKit ignores the case of a ulimit's
// name.
func raisesPriority(l *pb.Ulimit) bool {
	name := strings.ToUpper(l.GetName())
	return (name == "RTPRIO" || name == "NICE") && l.GetHard() != 0
}
