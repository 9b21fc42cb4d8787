package route

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/wait"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

const (
	defaultTail = 100
	// pollPeriod is the delay between the requests of --follow.
	pollPeriod = time.Second
	// maxOutage is how long --follow waits for a leader.
	maxOutage = time.Minute
	// entryFormat is the default of --format.
	entryFormat = `{{.Time}} {{.Node}} {{.Client}} {{.Method}} {{.Host}}{{.Path}} {{.Status}} {{.Bytes}}B {{.Duration}} {{or .Service "-"}}{{with .Error}}: {{.}}{{end}}`
)

// logsCommand holds the options of "route logs".
type logsCommand struct {
	env     *command.Env
	request *routestatspb.ReadRouteLogsRequest
	follow  bool
	format  string
}

func newLogsCommand(env *command.Env) *cobra.Command {
	c := &logsCommand{env: env, request: new(routestatspb.ReadRouteLogsRequest)}
	cmd := &cobra.Command{
		Use:     "logs [OPTIONS] [HOST...]",
		Short:   "Show the access log of routes, from all nodes",
		Example: "  muster route logs --follow --status 5xx shop.example.org",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, hosts []string) error {
			if c.follow && c.request.GetUntil() != nil {
				return command.Misusef("--until cannot be combined with --follow")
			}
			c.request.Hosts = hosts
			if !cmd.Flags().Changed("tail") && c.request.GetSince() == nil {
				c.request.Tail = new(uint32(defaultTail))
			}
			return c.run(cmd.Context())
		},
	}
	fs := cmd.Flags()
	service := flags.Kind[string]{Name: "service", Parse: func(s string) (string, error) { return s, nil }}
	status := flags.Kind[string]{Name: "status", Parse: parseStatus}
	flags.On(fs, &c.follow, "follow", "f", "follow log output")
	fs.StringVar(&c.format, "format", "", "output format: json or a Go template")
	flags.Repeatable(flags.Var(fs, "service", "", "show only the requests to a service", service, flags.Append(&c.request.Services)))
	flags.Var(fs, "since", "", "show requests since a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", logprint.TimeKind(env), flags.Into(&c.request.Since))
	flags.Var(fs, "until", "", "show requests before a timestamp or a relative time", logprint.TimeKind(env), flags.Into(&c.request.Until))
	flags.Repeatable(flags.Var(fs, "status", "", `show only a status (502), a class (5xx) or "canceled"`, status, flags.Append(&c.request.Statuses)))
	flags.Var(fs, "tail", "n", `number of requests to show from the end, up to 1000, or "all" (default 100, or all with --since)`,
		flags.Kind[*uint32]{Name: "lines", Parse: parseTail}, flags.Into(&c.request.Tail))
	command.CompleteFlagFrom(env, cmd, "service", command.ServiceNames)
	command.CompleteFlag(cmd, "status", "2xx", "3xx", "4xx", "5xx", routestats.Canceled)
	return cmd
}

func parseStatus(s string) (string, error) {
	if routestats.CheckStatus(s) != nil {
		return "", command.Misusef(`must be a code such as 502, a class such as 5xx, or "canceled"`)
	}
	return s, nil
}

// parseTail returns nil for "all".
func parseTail(s string) (tail *uint32, err error) {
	n, err := strconv.ParseUint(s, 10, 32)
	switch {
	case s == "all":
	case err != nil || n > routestats.MaxEntries:
		return nil, command.Misusef(`must be a number from 0 to %d, or "all"`, routestats.MaxEntries)
	default:
		tail = new(uint32(n))
	}
	return tail, nil
}

func (c *logsCommand) run(ctx context.Context) error {
	line, err := render.Stream(cmp.Or(c.format, entryFormat), logEntry{})
	if err != nil {
		return err
	}
	conn, err := c.env.Control()
	if err != nil {
		return err
	}
	var warned []string
	for api := routestatspb.NewRouteStatsServiceClient(conn); ; {
		resp, err := c.read(ctx, api)
		if err != nil {
			return err
		}
		for _, warning := range resp.GetWarnings() {
			if !slices.Contains(warned, warning) {
				c.env.Warn(command.Printable(warning))
			}
		}
		if err := c.print(resp.GetEntries(), line); err != nil {
			return err
		}
		warned, c.request.Cursors = resp.GetWarnings(), resp.GetCursors()
		if c.request.Tail != nil { // a node that responds only later has no cursor
			c.request.Tail, c.request.Since = nil, resp.GetReadAt()
		}
		if !resp.GetMore() && (!c.follow || !wait.Sleep(ctx, pollPeriod)) {
			return ctx.Err()
		}
	}
}

// read requests a page. With --follow, it outlasts an election or a restart of the daemon.
func (c *logsCommand) read(ctx context.Context, api routestatspb.RouteStatsServiceClient) (*routestatspb.ReadRouteLogsResponse, error) {
	for start := time.Now(); ; {
		resp, err := api.ReadRouteLogs(ctx, c.request)
		isResumable := c.follow && len(c.request.GetCursors()) > 0 && errdefs.IsUnavailable(err)
		if !isResumable || time.Since(start) > maxOutage || !wait.Sleep(ctx, pollPeriod) {
			return resp, err
		}
	}
}

func (c *logsCommand) print(entries []*routestatspb.AccessLogEntry, line func(any) (string, error)) error {
	for _, e := range entries {
		text, err := line(newLogEntry(e))
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(c.env.Out, text); err != nil {
			return err
		}
	}
	return nil
}

// logEntry has the fields of --format. Its strings are safe for a terminal.
type logEntry struct {
	Time, Node, Client, Method, Host, Path, Protocol string
	TLS                                              bool
	Status                                           uint32
	Bytes                                            uint64
	Duration                                         string
	Microseconds                                     int64
	Service, Task, Error                             string
}

func newLogEntry(e *routestatspb.AccessLogEntry) logEntry {
	safe, took := command.Printable, e.GetDuration().AsDuration()
	return logEntry{
		Time: e.GetAt().AsTime().Format("2006-01-02T15:04:05.000Z"), Node: safe(e.GetNodeName()), Client: safe(e.GetClient()),
		Method: escapeField(e.GetMethod()), Host: escapeField(e.GetHost()), Path: escapeField(e.GetPath()), Protocol: safe(e.GetProtocol()), TLS: e.GetTls(),
		Status: e.GetStatus(), Bytes: e.GetBytes(), Duration: routestats.Latency(took), Microseconds: took.Microseconds(),
		Service: safe(e.GetService()), Task: safe(e.GetTaskId()), Error: safe(e.GetErr()),
	}
}

// escapeField escapes the control characters and the spaces in a client's text, so that the text stays one field.
func escapeField(s string) string { return strings.ReplaceAll(command.Printable(s), " ", "%20") }
