package containers

import (
	"context"
	"errors"
	"io"

	"github.com/muster/muster/gateway/docker/rest"
	containerspb "github.com/muster/muster/proto/containers/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/spec"
)

func (a api) logs(ctx context.Context, c *rest.Call, v view) error {
	options, err := c.LogOptions()
	if err != nil {
		return err
	}
	if !spec.KeepsLogs(v.GetTask().GetSpec()) {
		return rest.Unsupportedf("configured logging driver does not support reading")
	}
	return a.copyLog(ctx, v, options, c.LogWriter(v.spec().GetTty()))
}

func (a api) copyLog(ctx context.Context, v view, options *logspb.LogOptions, write func(*logspb.LogMessage) error) error {
	stream, err := a.containers.ReadLog(ctx, &containerspb.ReadLogRequest{ContainerId: v.id(), Options: options})
	for err == nil {
		var r *containerspb.ReadLogResponse
		if r, err = stream.Recv(); err == nil {
			err = write(r.GetMessage())
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
