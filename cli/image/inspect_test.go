package image_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/clitest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// oneImage is a node that stores the image app.
type oneImage struct {
	controlpb.UnimplementedImageServiceServer
}

func (oneImage) images() []*controlpb.LocalImage {
	return []*controlpb.LocalImage{{Name: "docker.io/library/app:latest", Digest: "sha256:" + strings.Repeat("1", 64), Platforms: []string{"linux/amd64"}}}
}

func (n oneImage) ListImages(context.Context, *controlpb.ListImagesRequest) (*controlpb.ListImagesResponse, error) {
	return &controlpb.ListImagesResponse{Images: n.images()}, nil
}

func (n oneImage) GetImage(context.Context, *controlpb.GetImageRequest) (*controlpb.GetImageResponse, error) {
	return &controlpb.GetImageResponse{Images: n.images(), Config: []byte(`{"os":"linux","config":{"Env":["A=1"],"Cmd":["sh"]}}`)}, nil
}

func TestInspectCommandsAgree(t *testing.T) {
	d := clitest.Serve(t, func(r grpc.ServiceRegistrar) { controlpb.RegisterImageServiceServer(r, oneImage{}) })
	for line, want := range map[string]string{
		"image inspect -f {{.Os}}{{.Config.Env}}{{.Config.Cmd}} app":        "linux[A=1][sh]",
		"inspect --type image -f {{.Os}}{{.Config.Env}}{{.Config.Cmd}} app": "linux[A=1][sh]",
		"inspect --type image -f {{.Platforms}} app":                        "[linux/amd64]",
		"inspect --type image -f json app":                                  `"Config":{"Labels":null,"Env":["A=1"],"Cmd":["sh"]}`,
	} {
		if r := d.Run(t, strings.Fields(line)...); !strings.Contains(r.Out, want) {
			t.Errorf("%s: %+v", line, r)
		}
	}
}
