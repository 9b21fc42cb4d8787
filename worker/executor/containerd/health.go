package containerd

import (
	"context"
	"fmt"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/images"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// checkExtension is the container extension that stores the health check. A running task must not
// depend on its image record, which may be deleted or replaced.
const checkExtension = "io.muster.health"

// encodeHealthCheck encodes a task's health check for storage in its container. The result is empty
// if the task has no check.
func encodeHealthCheck(t *clusterpb.Task, img *images.Image) (*anypb.Any, error) {
	check := executor.MergeHealth(pod.Main(t.GetSpec()).GetHealth(), imageHealth(img.Config.Healthcheck))
	if check == nil {
		check = &clusterpb.HealthCheck{}
	}
	kept, err := anypb.New(check)
	if err != nil {
		return nil, fmt.Errorf("encode health check: %w", err)
	}
	return kept, nil
}

// HealthCheck implements executor.Prober. It reads the check stored in the container.
func (x *Executor) HealthCheck(ctx context.Context, t *clusterpb.Task) (*clusterpb.HealthCheck, error) {
	c, err := x.containers().Get(x.inNamespace(ctx), t.GetId())
	if err != nil {
		return nil, fmt.Errorf("find the health check: %w", toErrdefs(err))
	}
	check := &clusterpb.HealthCheck{}
	kept := c.Extensions[checkExtension]
	if kept == nil {
		return x.checkFromImage(ctx, t)
	}
	if err := proto.Unmarshal(kept.GetValue(), check); err != nil {
		return nil, fmt.Errorf("read the health check of container %s: %w", t.GetId(), err)
	}
	if proto.Size(check) == 0 {
		return nil, nil //nolint:nilnil // nil means no health check
	}
	return check, nil
}

// checkFromImage derives the check for a container created by release c45c217, which did not store health checks. If
// the image is missing, only the spec's check applies, so that the task keeps running.
func (x *Executor) checkFromImage(ctx context.Context, t *clusterpb.Task) (*clusterpb.HealthCheck, error) {
	main := pod.Main(t.GetSpec())
	img, err := x.cfg.Images.Ensure(ctx, pod.Image(t.GetSpec(), t.GetImages()), images.Source{}, main.GetRegistryAuth(), func(images.Progress) {})
	if err != nil {
		x.cfg.Log.WarnContext(ctx, "cannot read the health check of the image", "task", t.GetId(), "err", err)
		return executor.MergeHealth(main.GetHealth(), nil), ctx.Err()
	}
	return executor.MergeHealth(main.GetHealth(), imageHealth(img.Config.Healthcheck)), nil
}

// imageHealth converts an image's health check.
func imageHealth(h *dockerspec.HealthcheckConfig) *clusterpb.HealthCheck {
	if h == nil {
		return nil
	}
	return &clusterpb.HealthCheck{
		Test:          h.Test,
		Interval:      durationpb.New(h.Interval),
		Timeout:       durationpb.New(h.Timeout),
		StartPeriod:   durationpb.New(h.StartPeriod),
		StartInterval: durationpb.New(h.StartInterval),
		Retries:       uint32(max(0, h.Retries)),
	}
}
