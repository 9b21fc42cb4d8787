package image_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/clitest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// platformEcho fails each call with an error that names the requested platform.
type platformEcho struct {
	controlpb.UnimplementedImageServiceServer
}

func (platformEcho) GetImage(_ context.Context, r *controlpb.GetImageRequest) (*controlpb.GetImageResponse, error) {
	return nil, errors.New("requested " + r.GetPlatform())
}

func (platformEcho) PushImage(r *controlpb.PushImageRequest, _ grpc.ServerStreamingServer[controlpb.PushImageResponse]) error {
	return errors.New("requested " + r.GetPlatform())
}

func (platformEcho) SaveImages(r *controlpb.SaveImagesRequest, _ grpc.ServerStreamingServer[controlpb.SaveImagesResponse]) error {
	return errors.New("requested " + strings.Join(r.GetPlatforms(), ","))
}

func TestPlatformReachesTheNode(t *testing.T) {
	d := clitest.Serve(t, func(r grpc.ServiceRegistrar) { controlpb.RegisterImageServiceServer(r, platformEcho{}) })
	for _, line := range []string{
		"image history --platform linux/arm64 app",
		"image push --platform linux/arm64 app",
		"image save --platform linux/arm64 app",
		"history --platform linux/arm64 app",
		"push --platform linux/arm64 app",
	} {
		if r := d.Run(t, strings.Fields(line)...); !strings.Contains(r.Err, "requested linux/arm64") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}
