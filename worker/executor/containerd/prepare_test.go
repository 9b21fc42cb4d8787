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

// TestPinnedSpecCannotMoveTag checks that a spec cannot poison a tag. Otherwise a node would store agent:1 with the
// digest of a deployer's own image, and a manager would resolve an admin's agent:1 to that image while the registry is
// unreachable.
func TestPinnedSpecCannotMoveTag(t *testing.T) {
	at := "@sha256:" + strings.Repeat("a", 64)
	for written, want := range map[string]string{"agent:1": "agent:1" + at, "agent:1" + at: "docker.io/library/agent" + at} {
		asked := new(recordingImages)
		r := executor.Request{
			Task:    &clusterpb.Task{Images: []*clusterpb.ResolvedImage{{Image: written, Pinned: "agent:1" + at}}},
			Sources: []*dispatchpb.ImageSource{{Image: "agent:1" + at, Addrs: []string{"n2:2377"}}},
		}
		x := &Executor{cfg: Config{Images: asked}}
		if _, err := x.ensureImage(t.Context(), r, written, nil); err != nil || asked.name != want || len(asked.source.Addrs) != 1 {
			t.Errorf("%s is fetched as %s from %v (%v), want %s from the node that has it", written, asked.name, asked.source.Addrs, err, want)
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
		asked := new(recordingImages)
		auth := credential.Login{Username: "u", Password: "p", ServerAddress: tt.server}.Header()
		task := &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "example.com/app", RegistryAuth: auth}}}}
		x := &Executor{cfg: Config{Images: asked}}
		if _, err := x.ensureImage(t.Context(), executor.Request{Task: task}, tt.image, nil); err != nil || (asked.auth == auth) != tt.want {
			t.Errorf("%s with a login of %q: sent = %t (%v), want %t", tt.image, tt.server, asked.auth != "", err, tt.want)
		}
	}
}
