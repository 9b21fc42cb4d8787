// Package audit is "muster audit": it merges the audit logs of the managers and prints them.
package audit

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/api/auditmerge"
	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

// requestTimeout limits one request to a manager.
const requestTimeout = 30 * time.Second

// NewCommand returns "muster audit".
func NewCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "audit [OPTIONS]",
		Short: "Show the audit log",
		Long: "Show the audit log of cluster changes, container access and denied requests. The logs of all managers are merged, oldest record first. " +
			"The command does not need a quorum, and prints a warning for each manager that does not respond. On a worker it shows that node's own log.",
		Args: command.NoArgs,
	}
	var format string
	var follow bool
	request, fs := new(auditpb.ReadAuditRequest), cmd.Flags()
	moment := logprint.TimeKind(env)
	flags.Var(fs, "since", "", "show records since a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", moment, flags.Into(&request.Since))
	flags.Var(fs, "until", "", "show records until a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", moment, flags.Into(&request.Until))
	flags.Var(fs, "tail", "n", "number of records to show from the end of the log", flags.Int(1, math.MaxInt32), func(n int64) { request.Tail = uint32(n) })
	flags.On(fs, &follow, "follow", "", "follow new records")
	fs.StringVar(&format, "format", "", "output format: json or a Go template")
	filters := render.FilterFlag(fs, "", audit.FilterKeys()...)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, key := range audit.FilterKeys() {
			for _, value := range filters[key] {
				request.Filters = append(request.Filters, key+"="+value)
			}
		}
		return run(cmd.Context(), env, request, format, follow)
	}
	return cmd
}

func run(ctx context.Context, env *command.Env, request *auditpb.ReadAuditRequest, format string, follow bool) error {
	if _, err := audit.ParseFilter(request.GetFilters()); err != nil {
		return err
	}
	if request.GetUntil() != nil && request.GetSince().AsTime().After(request.GetUntil().AsTime()) {
		return command.Misusef("--since must not be later than --until")
	}
	text, err := formatter(format)
	if err != nil {
		return err
	}
	client, err := command.Client(env, auditpb.NewAuditServiceClient)()
	if err != nil {
		return err
	}
	m := &auditmerge.Merger{Client: client, Request: request, Timeout: requestTimeout, Warn: env.Warn, Show: func(r *auditpb.Record) error {
		s, err := text(r)
		if err == nil {
			_, err = fmt.Fprintln(env.Out, s)
		}
		return err
	}}
	if err := m.Read(ctx); err != nil || !follow {
		return err
	}
	return m.Follow(ctx)
}
