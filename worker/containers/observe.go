package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	containerspb "github.com/muster/muster/proto/containers/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// ReadLog streams a container's logs.
func (s *Server) ReadLog(r *containerspb.ReadLogRequest, stream containerspb.ContainerService_ReadLogServer) error {
	c, err := s.find(r.GetContainerId())
	switch {
	case err != nil:
		return err
	case r.GetOptions().GetContainer() != "":
		return fmt.Errorf("the options specify a container: use only container_id: %w", errdefs.ErrInvalidArgument)
	case s.Logs == nil || !spec.KeepsLogs(c.task.GetSpec()):
		return fmt.Errorf("the logs of %s are not stored: %w", c.name(), errdefs.ErrFailedPrecondition)
	case !c.started(): // it may never start, so there is nothing to follow
		return nil
	}
	return c.kind.readLog(stream.Context(), c, r.GetOptions(), func(m *logspb.LogMessage) error {
		return stream.Send(&containerspb.ReadLogResponse{Message: m})
	})
}

// MeasureContainer takes one sample of a container.
func (s *Server) MeasureContainer(_ context.Context, r *containerspb.MeasureContainerRequest) (*containerspb.MeasureContainerResponse, error) {
	c, err := s.find(r.GetContainerId())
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
	if c.status().GetState() == pod.Waiting || c.ended() {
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

// WaitContainer returns once a container has exited.
func (s *Server) WaitContainer(ctx context.Context, r *containerspb.WaitContainerRequest) (*containerspb.WaitContainerResponse, error) {
	c, err := s.find(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	status, err := c.kind.wait(ctx, c, r)
	return &containerspb.WaitContainerResponse{Status: status}, err
}
