package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	containerspb "github.com/muster/muster/proto/containers/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// waitPeriod is the polling interval while waiting for a container.
const waitPeriod = 100 * time.Millisecond

// ReadLog streams a container's logs.
func (s *Server) ReadLog(r *containerspb.ReadLogRequest, stream containerspb.ContainerService_ReadLogServer) error {
	c, _, err := s.find(r.GetContainerId())
	switch {
	case err != nil:
		return err
	case r.GetOptions().GetContainer() != "":
		return fmt.Errorf("the options specify a container: use only container_id: %w", errdefs.ErrInvalidArgument)
	case s.Logs == nil || !spec.KeepsLogs(c.task.GetSpec()):
		return fmt.Errorf("the logs of %s are not stored: %w", c.name(), errdefs.ErrFailedPrecondition)
	case !c.started(): // it may never start, so there is nothing to follow
		return nil
	case c.standalone != nil && c.ended() && r.GetOptions().GetFollow():
		// Do not follow the log of an exited container. If the container's last start failed, the log may never be
		// marked as ended.
		r.Options.Follow = false
	}
	err = s.Logs.Read(stream.Context(), c.id(), r.GetOptions(), func(m *logspb.LogMessage) error {
		return stream.Send(&containerspb.ReadLogResponse{Message: m})
	})
	if o := r.GetOptions(); err == nil && c.standalone != nil && o.GetFollow() && o.GetUntil() == nil {
		// Wait until the exit is recorded. The log ends before the exit is recorded, and scripts inspect the exit code
		// as soon as the log has ended.
		_, err = s.waitStandalone(stream.Context(), c, func(now container) bool {
			return now.ended() || !proto.Equal(now.status().GetStartedAt(), c.status().GetStartedAt())
		})
	}
	return err
}

// MeasureContainer takes one sample of a container.
func (s *Server) MeasureContainer(_ context.Context, r *containerspb.MeasureContainerRequest) (*containerspb.MeasureContainerResponse, error) {
	c, _, err := s.find(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	sample, err := s.measure(c)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is not running: %w", c.name(), errdefs.ErrFailedPrecondition)
	}
	if err != nil {
		return nil, fmt.Errorf("measure %s: %w", c.name(), err)
	}
	sample.At = timestamppb.Now()
	return &containerspb.MeasureContainerResponse{Sample: sample, NodeCpus: uint32(runtime.NumCPU()), NodeMemoryBytes: s.Meter.NodeMemory()}, nil
}

// measure samples a container's resource usage. Like the meter, it returns fs.ErrNotExist for a container
// without a process.
func (s *Server) measure(c container) (*statspb.Sample, error) {
	if !c.started() || c.ended() {
		return nil, fs.ErrNotExist
	}
	sample, err := s.Meter.Container(c.task, c.index)
	if err != nil || network.Instead(c.task.GetSpec()) != "" {
		return sample, err
	}
	traffic, err := s.Meter.Network(c.task, c.status().GetPid())
	proto.Merge(sample, traffic)
	return sample, err
}

// WaitContainer returns once a container has exited. It keeps a reference to the task's controller,
// which retains the exit status even after the node has deleted the task.
func (s *Server) WaitContainer(ctx context.Context, r *containerspb.WaitContainerRequest) (*containerspb.WaitContainerResponse, error) {
	c, controller, err := s.find(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	if c.standalone != nil {
		status, err := s.waitStandalone(ctx, c, func(now container) bool { return now.ended() && !r.GetRemoved() })
		return &containerspb.WaitContainerResponse{Status: status}, err
	}
	for !c.ended() || r.GetRemoved() && s.Controllers()[c.task.GetId()] != nil {
		if !wait.Sleep(ctx, waitPeriod) {
			return nil, ctx.Err()
		}
		c.observed = controller.Snapshot().Status
	}
	return &containerspb.WaitContainerResponse{Status: c.status()}, nil
}
