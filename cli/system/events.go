package system

import (
	"bytes"
	"context"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/eventstream"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/eventmerge"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// NewEventsCommand returns "muster events", which is also "muster system events".
func NewEventsCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events [OPTIONS]",
		Short: "Show cluster and node events in real time",
		Long: "Show cluster events, with the user and the cause of each, and the events of this node's standalone containers, networks, volumes and images. " +
			"Without options, only new events are shown. " +
			"The stream continues across leader changes, and the command prints a warning if requested events are no longer retained.",
		Args: command.NoArgs,
	}
	var format string
	request, fs := new(eventspb.WatchEventsRequest), cmd.Flags()
	moment := logprint.TimeKind(env)
	position := flags.Kind[*eventspb.Position]{Name: "position", Parse: event.ParsePosition}
	flags.Var(fs, "since", "", "show events since a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", moment, flags.Into(&request.Since))
	flags.Var(fs, "until", "", "show events until a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", moment, flags.Into(&request.Until))
	flags.Var(fs, "after", "", "start after the .Position of an event or the .Version.Index of an object", position, flags.Into(&request.After))
	flags.Var(fs, "tail", "n", "start with this many past events", flags.Int(1, math.MaxInt32), func(n int64) { request.Tail = uint32(n) })
	flags.On(fs, &request.NoFollow, "no-follow", "", "show past events and exit")
	fs.StringVar(&format, "format", "", "output format: json or a Go template")
	filters := render.FilterFlag(fs, "", event.FilterKeys()...)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, key := range event.FilterKeys() {
			for _, value := range filters[key] {
				request.Filters = append(request.Filters, key+"="+value)
			}
		}
		return runEvents(cmd.Context(), env, request, format)
	}
	return cmd
}

func runEvents(ctx context.Context, env *command.Env, request *eventspb.WatchEventsRequest, format string) error {
	line, err := eventFormat(format)
	if err != nil {
		return err
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	show := func(r *eventspb.WatchEventsResponse) error {
		if r.GetGap() != nil {
			env.Warn(eventstream.GapText(r.GetGap()))
		}
		var out bytes.Buffer
		for _, e := range r.GetEvents() {
			s, err := line(e)
			if err != nil {
				return err
			}
			fmt.Fprintln(&out, s)
		}
		_, err := out.WriteTo(env.Out)
		return err
	}
	// When resuming after a position, follow only the cluster's events. The node's own events have no positions.
	if request.GetAfter() != nil {
		return client.FollowEvents(ctx, eventspb.NewEventServiceClient(conn), request, show, eventstream.Warn(env))
	}
	return eventmerge.Follow(ctx, conn, request, func(r *eventspb.WatchEventsResponse, _ string) error { return show(r) }, eventstream.Warn(env))
}

// eventFormat returns a function that formats an event as a line.
func eventFormat(format string) (func(*eventspb.Event) (string, error), error) {
	if format == "" {
		return func(e *eventspb.Event) (string, error) { return eventstream.Line(e), nil }, nil
	}
	line, err := render.Stream(format, docker.Event{})
	return func(e *eventspb.Event) (string, error) { return line(docker.EventOf(e)) }, err
}
