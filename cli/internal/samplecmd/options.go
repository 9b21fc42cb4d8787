// Package samplecmd prints the last week's samples for the "stats" commands.
package samplecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/text"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// defaultSpan covers a night, at full resolution.
const defaultSpan = 12 * time.Hour

// Options are the flags of a command. Each may be unset.
type Options struct {
	Since, Until *timestamppb.Timestamp
	Step         *durationpb.Duration
	Format       string
}

// AddFlags defines --since, --until and --step.
func (o *Options) AddFlags(env *command.Env, fs *pflag.FlagSet) {
	flags.Var(fs, "since", "", "show the history since a time (03:00, 2026-01-02T15:04:05Z) or a relative time (42m, 7d)", logprint.TimeKind(env), flags.Into(&o.Since))
	flags.Var(fs, "until", "", "show the history before a time or a relative time", logprint.TimeKind(env), flags.Into(&o.Until))
	flags.Var(fs, "step", "", "interval that each line covers, in whole minutes (default a line for each change)", flags.Duration, flags.Into(&o.Step))
}

// IsSet reports whether a flag selects a period.
func (o *Options) IsSet() bool { return o.Since != nil || o.Until != nil || o.Step != nil }

// Load returns the history of some subjects on some nodes. Without node IDs, it covers all nodes.
func (o *Options) Load(ctx context.Context, env *command.Env, sel *samplespb.Selector, nodeIDs []string) (samples.History, error) {
	r := &samplespb.GetHistoryRequest{Since: o.Since, Until: o.Until, Step: o.Step, Selector: sel, NodeIds: nodeIDs}
	if r.GetSince() == nil {
		end := env.Now()
		if o.Until != nil && o.Until.AsTime().Before(end) {
			end = o.Until.AsTime()
		}
		r.Since = timestamppb.New(end.Add(-defaultSpan))
	}
	if _, err := samples.Resolve(r, env.Now()); err != nil {
		return samples.History{}, command.Misusef("%s", err.Error())
	}
	if err := allColumns().Check(o.Format); err != nil {
		return samples.History{}, err
	}
	conn, err := env.Control()
	if err != nil {
		return samples.History{}, err
	}
	return samples.Load(ctx, conn, r)
}

// Show loads and prints a history. It fails if a name in the selector matches nothing.
func (o *Options) Show(ctx context.Context, env *command.Env, sel *samplespb.Selector, nodeIDs []string) error {
	h, err := o.Load(ctx, env, sel, nodeIDs)
	if err != nil {
		return err
	}
	if err := checkNames(h, sel); err != nil {
		warn(env, h.Gaps)
		return err
	}
	return o.print(env, h)
}

// checkNames returns NotFound for the first name that selects no series.
func checkNames(h samples.History, sel *samplespb.Selector) error {
	if len(h.Gaps) == 1 && h.Gaps[0].GetNodeId() == "" {
		return nil // the connected node has no history at all
	}
	check := func(missing string, names []string, only func(names []string) *samplespb.Selector) error {
		for _, name := range names {
			isNamed := func(s *samplespb.Series) bool { return samples.Selects(only([]string{name}), s.GetSubject()) }
			if !slices.ContainsFunc(h.Series, isNamed) {
				return errdefs.ErrNotFound.WithMessage(fmt.Sprintf("%s %s, now or in this period", missing, text.Quote(name)))
			}
		}
		return nil
	}
	return cmp.Or(
		check("no service named", sel.GetServices(), func(names []string) *samplespb.Selector { return &samplespb.Selector{Services: names} }),
		check("no stack named", sel.GetStacks(), func(names []string) *samplespb.Selector { return &samplespb.Selector{Stacks: names} }),
		check("no route with the host", sel.GetHosts(), func(names []string) *samplespb.Selector { return &samplespb.Selector{Hosts: names} }),
		check("no volume named", sel.GetVolumes(), func(names []string) *samplespb.Selector { return &samplespb.Selector{Volumes: names} }),
	)
}

// warn prints one warning for each node and reason.
func warn(env *command.Env, gaps []*samplespb.Gap) {
	var order []string
	byCause := make(map[string][]*samplespb.Gap)
	for _, g := range gaps {
		cause := samples.Describe(g)
		if byCause[cause] == nil {
			order = append(order, cause)
		}
		byCause[cause] = append(byCause[cause], g)
	}
	for _, cause := range order {
		same, count := byCause[cause], "a gap"
		if len(same) > 1 {
			count = fmt.Sprintf("%d gaps", len(same))
		}
		from, to := times(same[0].GetStart().AsTime(), same[len(same)-1].GetEnd().AsTime())
		env.Warn(command.Printable(fmt.Sprintf("%s from %s to %s: %s", count, from.Shown, to.Shown, cause)))
	}
}
