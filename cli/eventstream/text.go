// Package eventstream writes the cluster's events as text.
package eventstream

import (
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// TimeLayout is Docker's: RFC 3339 with all nine digits, so that columns line up.
const TimeLayout = "2006-01-02T15:04:05.000000000Z07:00"

// Line writes an event as "docker events" does: TIME TYPE ACTION ID (KEY=VALUE, ...).
// Labels and the ids of related objects are left out to keep it readable.
func Line(e *eventspb.Event) string {
	details := event.Details(e)
	delete(details, "service.id")
	delete(details, "node.id")
	return fmt.Sprintf("%s %s %s %s (%s)",
		e.GetTime().AsTime().Local().Format(TimeLayout), e.GetType(), e.GetAction(), e.GetId(), strings.Join(human.Pairs(details), ", "))
}

// GapText describes which events are missing.
func GapText(g *eventspb.Gap) string {
	return fmt.Sprintf("events up to %s (position %s) are no longer kept",
		g.GetTime().AsTime().Local().Format(time.RFC3339), event.FormatPosition(g.GetThrough()))
}

// Warn returns a callback that warns the user that client.FollowEvents was interrupted.
func Warn(env *command.Env) func(error) {
	return func(err error) { env.Warn("waiting for a leader: " + command.Text(err)) }
}
