// Package timeline implements "muster timeline".
package timeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
)

const long = `Show what happened to the cluster, a stack, a service or a node: deploys and who made them, rollbacks, findings with their ` +
	`start and end, crashes, restarts, reboots, new leaders, failovers and backups. The default period is the last week.

The timeline of a stack or a service includes its routes and volumes, and the faults of the nodes that it ran on. It remains after the ` +
	`object is removed. If several objects have the name, specify stack/NAME, service/NAME or node/NAME.`

// NewCommand returns "muster timeline".
func NewCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "timeline [OPTIONS] [STACK|SERVICE|NODE]",
		Short:   "Show what happened, since when, and after which change",
		Long:    long,
		Example: "  muster timeline --since 03:00 shop\n  muster timeline --since 2d --until 1d node/w1",
		Args:    command.MaxArgs(1),
	}
	var format string
	request, fs, moment := new(eventspb.GetTimelineRequest), cmd.Flags(), logprint.TimeKind(env)
	const forms = " a time of day (03:00), a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)"
	flags.Var(fs, "since", "", "show entries since"+forms, moment, flags.Into(&request.Since))
	flags.Var(fs, "until", "", "show entries until"+forms, moment, flags.Into(&request.Until))
	fs.StringVar(&format, "format", "", `output format: table, "table TEMPLATE", json, raw or a Go template`)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			request.Name = args[0]
			if kind, name, isQualified := strings.Cut(args[0], "/"); isQualified {
				request.Type, request.Name = kind, name
			}
			if request.GetName() == "" {
				return command.Misusef("the name is empty: specify a stack, a service or a node, or nothing for the cluster")
			}
		}
		return run(cmd.Context(), env, request, format)
	}
	return cmd
}

func run(ctx context.Context, env *command.Env, request *eventspb.GetTimelineRequest, format string) error {
	if err := table.Check(format); err != nil {
		return err
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	r, err := eventspb.NewEventServiceClient(conn).GetTimeline(ctx, request)
	if errdefs.IsNotImplemented(err) {
		return errors.New(`the managers run a version of muster without timelines: upgrade them, or run "muster events"`)
	} else if err != nil {
		return err
	}
	for _, warning := range r.GetWarnings() {
		env.Warn(warning)
	}
	layout := time.TimeOnly
	if isEarlier := func(e *eventspb.TimelineEntry) bool { return !isSameDay(e.GetTime().AsTime(), env.Now()) }; slices.ContainsFunc(r.GetEntries(), isEarlier) {
		layout = "Jan 02 " + time.TimeOnly
	}
	var rows []render.Row
	for _, e := range r.GetEntries() {
		rows = append(rows, row(e, layout))
	}
	return table.Write(env.Out, format, rows)
}

func isSameDay(a, b time.Time) bool {
	return a.Local().Format(time.DateOnly) == b.Local().Format(time.DateOnly)
}

var table = render.Table{
	{Field: "Time", Header: "TIME"},
	{Field: "Kind", Header: "KIND"},
	{Field: "Name", Header: "OBJECT"},
	{Field: "Description", Header: "DETAILS"},
	{Field: "Type", Header: "TYPE", Hidden: true},
	{Field: "By", Header: "BY", Hidden: true},
	{Field: "EndedAt", Header: "ENDED", Hidden: true},
	{Field: "Count", Header: "COUNT", Hidden: true},
	{Field: "Code", Header: "CODE", Hidden: true},
	{Field: "Severity", Header: "SEVERITY", Hidden: true},
	{Field: "Revision", Header: "REVISION", Hidden: true},
}

// row shows times with a layout, in the local zone.
func row(e *eventspb.TimelineEntry, layout string) render.Row {
	kind := strings.ToLower(strings.TrimPrefix(e.GetKind().String(), "KIND_"))
	shownKind, details, severity, revision := kind, e.GetDescription(), "", ""
	if e.GetSeverity() != 0 {
		severity = finding.SeverityName(&clusterpb.Finding{Severity: e.GetSeverity()})
	}
	if e.GetRevision() != 0 {
		revision = strconv.FormatUint(e.GetRevision(), 10)
	}
	ended := timeCell(e.GetEndedAt(), layout)
	switch {
	case e.GetKind() == eventspb.TimelineEntry_KIND_FINDING:
		shownKind = severity
	case e.GetBy() != "":
		details = fmt.Sprintf("by %s: %s", e.GetBy(), details)
	case e.GetEndedAt() != nil:
		details = fmt.Sprintf("until %s: %s", ended.Shown, details)
	}
	return render.Row{
		"Time": timeCell(e.GetTime(), layout), "Kind": render.Cell{Value: kind, Shown: shownKind}, "Type": e.GetType(),
		"Name":        render.Cell{Value: e.GetName(), Shown: object(e)},
		"Description": render.Cell{Value: e.GetDescription(), Shown: details},
		"By":          e.GetBy(), "EndedAt": ended, "Count": e.GetCount(), "Code": e.GetCode(), "Severity": severity, "Revision": revision,
	}
}

func object(e *eventspb.TimelineEntry) string {
	if e.GetName() == "" || e.GetName() == e.GetType() {
		return e.GetType()
	}
	return e.GetType() + " " + e.GetName()
}

func timeCell(t *timestamppb.Timestamp, layout string) render.Cell {
	if t == nil {
		return render.Cell{}
	}
	return render.Cell{Value: t.AsTime().Format(time.RFC3339), Shown: t.AsTime().Local().Format(layout)}
}
