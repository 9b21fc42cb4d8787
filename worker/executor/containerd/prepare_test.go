package containerd

import (
	"context"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/images"
)

// recordingImages records the last request.
type recordingImages struct {
	Images
	name   string
	auth   string
	source images.Source
}

func (a *recordingImages) Ensure(_ context.Context, name string, source images.Source, auth string, _ func(images.Progress)) (*images.Image, error) {
	a.name, a.source, a.auth = name, source, auth
	return new(images.Image), nil
}

// TestPinnedSpecCannotMoveTag checks that a spec with both a tag and a digest cannot move the tag. Otherwise a deployer
// could make a node store the deployer's own image as agent:1. While the registry is unreachable, a manager would then
// resolve agent:1 in an admin's service to that image.
func TestPinnedSpecCannotMoveTag(t *testing.T) {
	at := "@sha256:" + strings.Repeat("a", 64)
	for written, want := range map[string]string{"agent:1": "agent:1" + at, "agent:1" + at: "docker.io/library/agent" + at} {
		recorder := new(recordingImages)
		r := executor.Request{
			Task:    &clusterpb.Task{Images: []*clusterpb.ResolvedImage{{Image: written, Pinned: "agent:1" + at}}},
			Sources: []*dispatchpb.ImageSource{{Image: "agent:1" + at, Addrs: []string{"n2:2377"}}},
		}
		x := &Executor{cfg: Config{Images: recorder}}
		if _, err := x.ensureImage(t.Context(), r, written, nil); err != nil || recorder.name != want || len(recorder.source.Addrs) != 1 {
			t.Errorf("%s is fetched as %s from %v (%v), want %s from the node that has it", written, recorder.name, recorder.source.Addrs, err, want)
		}
	}
}

func TestLoginGoesToItsRegistryOnly(t *testing.T) {
	for _, tt := range []struct {
		image, server string
		want          bool
	}{
		{"example.com/app", "", true},
		{"example.com/data", "example.com", true},
		{"example.org/data", "https://example.org/v2/", true},
		{"example.org/data", "example.com", false},
		{"example.com:5000/data", "example.com", false},
		{"data", "", false},
		{"data", credential.HubAddress, true},
	} {
		recorder := new(recordingImages)
		auth := credential.Login{Username: "u", Password: "p", ServerAddress: tt.server}.Header()
		task := &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "example.com/app", RegistryAuth: auth}}}}
		x := &Executor{cfg: Config{Images: recorder}}
		if _, err := x.ensureImage(t.Context(), executor.Request{Task: task}, tt.image, nil); err != nil || (recorder.auth == auth) != tt.want {
			t.Errorf("%s with a login of %q: sent = %t (%v), want %t", tt.image, tt.server, recorder.auth != "", err, tt.want)
		}
	}
}
