package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/moby/buildkit/executor"
	resourcetypes "github.com/moby/buildkit/executor/resources/types"
	"github.com/moby/buildkit/solver/pb"
)

// namedExecutor fails each step with its own name and the step's network.
type namedExecutor struct {
	executor.Executor

	name string
}

func (e namedExecutor) Run(ctx context.Context, _ string, _ executor.Mount, _ []executor.Mount, _ executor.ProcessInfo, _ chan<- struct{}) (resourcetypes.Recorder, error) {
	return nil, errors.New(e.name + "/" + ctx.Value(networkKey{}).(string))
}

func TestStepSettings(t *testing.T) {
	host, _, _ := strings.Cut(networkHost("back"), "=")
	denied := func(feature string) string { return errNeedsAdmin(feature).Error() }
	for _, tc := range []struct {
		meta              executor.Meta
		admin, restricted string
	}{
		{executor.Meta{}, "default/", "default/"},
		{executor.Meta{CgroupParent: "/builds"}, "cgroupfs/", denied("--cgroup-parent")},
		{executor.Meta{ExtraHosts: []executor.HostIP{{Host: host}}}, "default/back", denied("--network")},
		{executor.Meta{Ulimit: []*pb.Ulimit{{Name: "RtPrio", Hard: 1}}}, "default/", denied("a ulimit for rtprio or nice")},
		{executor.Meta{Ulimit: []*pb.Ulimit{{Name: "nice", Hard: -1}}}, "default/", denied("a ulimit for rtprio or nice")},
		{executor.Meta{Ulimit: []*pb.Ulimit{{Name: "nice"}, {Name: "nofile", Hard: 64}}}, "default/", "default/"},
	} {
		for restricted, want := range map[bool]string{false: tc.admin, true: tc.restricted} {
			e := stepExecutor{Executor: namedExecutor{name: "default"}, cgroupfs: namedExecutor{name: "cgroupfs"}, restricted: restricted}
			_, err := e.Run(t.Context(), "step", executor.Mount{}, nil, executor.ProcessInfo{Meta: tc.meta}, nil)
			if err == nil || err.Error() != want {
				t.Errorf("%+v, restricted=%t: got %v, want %q", tc.meta, restricted, err, want)
			}
		}
	}
}
