package main

import (
	"context"
	"errors"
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

	"github.com/muster/muster/internal/buildconfig"
)

// runcScript adds the state directory, for which BuildKit's executor has no option.
const runcScript = "#!/bin/sh\nexec \"$MUSTER_RUNC\" --root \"$MUSTER_RUNC_ROOT\" \"$@\"\n"

// newExecutor returns an executor that calls runc directly, as Docker's does. containerd would store each step's
// environment on disk, including the secrets that are mounted as variables.
func newExecutor(cfg buildconfig.Config, opt base.WorkerOpt) (executor.Executor, error) {
	script := filepath.Join(cfg.StateDir, "runc")
	err := errors.Join(os.Setenv("MUSTER_RUNC", cfg.Runc), os.Setenv("MUSTER_RUNC_ROOT", cfg.RuncRoot))
	if old, _ := os.ReadFile(script); string(old) != runcScript { // a prune must work on a full disk
		err = errors.Join(err, os.WriteFile(script, []byte(runcScript), 0o700))
	}
	if err != nil {
		return nil, err
	}
	runc, err := runcexecutor.New(runcexecutor.Opt{
		Root: bundlesDir(cfg), CommandCandidates: []string{script}, DefaultCgroupParent: cfg.CgroupParent,
		DNS:             &oci.DNSConfig{Nameservers: []string{nameServer}},
		OOMScoreAdj:     new(0), // do not inherit the daemon's protection
		ResourceMonitor: opt.ResourceMonitor,
	}, opt.NetworkProviders)
	return stepExecutor{Executor: runc, restricted: cfg.Restricted}, err
}

// stepExecutor applies the settings of a step that BuildKit has no entitlement or option for.
type stepExecutor struct {
	executor.Executor
	restricted bool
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
	return e.Executor.Run(context.WithValue(ctx, networkKey{}, network), id, root, mounts, process, started)
}

// raisesPriority reports whether a ulimit lets a step starve the daemon of CPU. BuildKit ignores the case of its name.
func raisesPriority(l *pb.Ulimit) bool {
	name := strings.ToUpper(l.GetName())
	return (name == "RTPRIO" || name == "NICE") && l.GetHard() != 0
}
