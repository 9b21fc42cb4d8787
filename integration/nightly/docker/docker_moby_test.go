package docker

import (
	"context"
	"io"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
)

// goClient checks behavior that Go clients rely on but that is not visible through the docker command: version
// negotiation, error kinds and stream framing.
func (s clientsScenario) goClient(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Converge)
	defer cancel()
	api := mobyClient(t, dockerrack.Socket(s.Nodes[0]))
	stream := api.Events(ctx, client.EventsListOptions{Filters: client.Filters{}.Add("type", "service").Add("service", "go").Add("event", "create", "remove")})
	if got := api.ClientVersion(); got != "1.51" {
		t.Errorf("negotiated version %s, want 1.51", got)
	}
	create := client.ServiceCreateOptions{
		Spec: swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "go"},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: s.Registry + "/app:1"}},
		},
		EncodedRegistryAuth: story.Try(authconfig.Encode(registry.AuthConfig{Username: localregistry.User, Password: localregistry.Password})).Must(t),
		QueryRegistry:       true,
	}
	created := story.Try(api.ServiceCreate(ctx, create)).Must(t)
	if len(created.Warnings) > 0 {
		t.Errorf("warnings: %q", created.Warnings)
	}

	logs := story.Try(api.ServiceLogs(ctx, "go", client.ServiceLogsOptions{ShowStdout: true, Follow: true})).Must(t)
	defer logs.Close()
	const frame = "\x01\x00\x00\x00\x00\x00\x00\x06hello\n" // stdout, 6 bytes
	if got := story.Try(io.ReadAll(io.LimitReader(logs, int64(len(frame))))).Must(t); string(got) != frame {
		t.Errorf("the log starts with %q, want %q", got, frame)
	}

	for _, c := range []struct {
		desc string
		is   func(error) bool
		err  error
	}{
		{"a name that is taken", errdefs.IsConflict, story.Try(api.ServiceCreate(ctx, create)).Err},
		{"an unknown task", errdefs.IsNotFound, story.Try(api.TaskInspect(ctx, "nothing", client.TaskInspectOptions{})).Err},
		{"an unknown filter", errdefs.IsInvalidArgument, story.Try(api.NodeList(ctx, client.NodeListOptions{Filters: client.Filters{}.Add("size", "9")})).Err},
		{"a request to a worker", errdefs.IsUnavailable, story.Try(mobyClient(t, dockerrack.Socket(s.Nodes[1])).NodeList(ctx, client.NodeListOptions{})).Err},
	} {
		if !c.is(c.err) {
			t.Errorf("%s returned the wrong kind of error: %v", c.desc, c.err)
		}
	}

	story.Try(api.ServiceRemove(ctx, created.ID, client.ServiceRemoveOptions{})).Must(t)
	for _, want := range []events.Action{events.ActionCreate, events.ActionRemove} {
		select {
		case e := <-stream.Messages:
			if e.Action != want || e.Actor.ID != created.ID || e.Scope != "swarm" {
				t.Errorf("got the event %+v, want %s of %s", e, want, created.ID)
			}
		case err := <-stream.Err:
			t.Fatalf("waiting for the event %s: %v", want, err)
		}
	}
}

func mobyClient(t *testing.T, socket string) *client.Client {
	t.Helper()
	api := story.Try(client.New(client.WithHost("unix://" + socket))).Must(t)
	t.Cleanup(func() { api.Close() })
	return api
}

// onlyMatch returns the only item that matches.
func onlyMatch[T any](t *testing.T, list []T, matches func(T) bool) T {
	t.Helper()
	i := slices.IndexFunc(list, matches)
	if i < 0 || slices.ContainsFunc(list[i+1:], matches) {
		t.Fatalf("want exactly one match in %+v", list)
	}
	return list[i]
}
