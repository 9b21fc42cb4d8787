package stories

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

	"github.com/muster/muster/integration/nodes/fleet"
)

// goClient checks behavior that Go clients rely on but that is not visible through the docker command: version
// negotiation, error kinds and stream framing.
func (s clientsScenario) goClient(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Converge)
	defer cancel()
	api := mobyClient(t, dockerSocket(s.Nodes[0]))
	stream := api.Events(ctx, client.EventsListOptions{Filters: client.Filters{}.Add("type", "service").Add("service", "go").Add("event", "create", "remove")})
	if got := api.ClientVersion(); got != "1.51" {
		t.Errorf("negotiated version %s, want 1.51", got)
	}
	create := client.ServiceCreateOptions{
		Spec: swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "go"},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: s.registry + "/app:1"}},
		},
		EncodedRegistryAuth: try(authconfig.Encode(registry.AuthConfig{Username: user, Password: password})).must(t),
		QueryRegistry:       true,
	}
	created := try(api.ServiceCreate(ctx, create)).must(t)
	if len(created.Warnings) > 0 {
		t.Errorf("warnings: %q", created.Warnings)
	}

	logs := try(api.ServiceLogs(ctx, "go", client.ServiceLogsOptions{ShowStdout: true, Follow: true})).must(t)
	defer logs.Close()
	const frame = "\x01\x00\x00\x00\x00\x00\x00\x06hello\n" // stdout, 6 bytes
	if got := try(io.ReadAll(io.LimitReader(logs, int64(len(frame))))).must(t); string(got) != frame {
		t.Errorf("the log starts with %q, want %q", got, frame)
	}

	for _, c := range []struct {
		desc string
		is   func(error) bool
		err  error
	}{
		{"a name that is taken", errdefs.IsConflict, try(api.ServiceCreate(ctx, create)).err},
		{"an unknown task", errdefs.IsNotFound, try(api.TaskInspect(ctx, "nothing", client.TaskInspectOptions{})).err},
		{"an unknown filter", errdefs.IsInvalidArgument, try(api.NodeList(ctx, client.NodeListOptions{Filters: client.Filters{}.Add("size", "9")})).err},
		{"a request to a worker", errdefs.IsUnavailable, try(mobyClient(t, dockerSocket(s.Nodes[1])).NodeList(ctx, client.NodeListOptions{})).err},
	} {
		if !c.is(c.err) {
			t.Errorf("%s returned the wrong kind of error: %v", c.desc, c.err)
		}
	}

	try(api.ServiceRemove(ctx, created.ID, client.ServiceRemoveOptions{})).must(t)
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
	api := try(client.New(client.WithHost("unix://" + socket))).must(t)
	t.Cleanup(func() { api.Close() })
	return api
}

// outcome is a call's result. try(f()).must(t) returns the value of a call that must not fail.
type outcome[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) outcome[T] { return outcome[T]{value, err} }

func (o outcome[T]) must(t *testing.T) T {
	t.Helper()
	if o.err != nil {
		t.Fatal(o.err)
	}
	return o.value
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
