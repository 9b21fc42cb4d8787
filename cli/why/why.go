// Package why implements the "why" subcommand for stacks, services, tasks and nodes.
package why

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/internal/finding/silence"
	whypb "github.com/muster/muster/proto/why/v1"
)

// timeout guards against a hung daemon. A working daemon responds within 20 s.
const timeout = 30 * time.Second

const help = `The first line names the cause. It is followed by the evidence, where "!" marks a problem, and by suggested fixes.
The command is read-only and works on any manager, even without a quorum.

Exit status:
    0  no problem found, or its finding is silenced
    1  the request failed
    2  invalid flag, argument or value
    5  no problem found, but the desired state is not reached yet
    6  a problem was found`

// NewCommand returns the "why" subcommand for one kind of object.
func NewCommand(env *command.Env, kind whypb.Kind) *cobra.Command {
	var format string
	noun := enumName(kind)
	short := "Diagnose why a " + noun + " is not working"
	cmd := &cobra.Command{
		Use:   "why [OPTIONS] " + strings.ToUpper(noun),
		Short: short,
		Long:  short + ".\n\n" + help,
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return run(cmd.Context(), env, &whypb.WhyRequest{Kind: kind, Name: args[0]}, format)
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `output format: json or a Go template`)
	return cmd
}

func run(ctx context.Context, env *command.Env, r *whypb.WhyRequest, format string) error {
	if err := render.CheckInspect(format, "json"); err != nil {
		return err
	}
	resp, err := diagnose(ctx, env, r)
	if err != nil {
		return err
	}
	if format == "" {
		show(env.Out, resp)
	} else if err := render.Inspect(env.Out, format, []any{diagnosisOf(resp)}); err != nil {
		return err
	}
	return statusOf(resp)
}

func diagnose(ctx context.Context, env *command.Env, r *whypb.WhyRequest) (*whypb.WhyResponse, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := whypb.NewWhyServiceClient(conn).Why(ctx, r)
	if err == nil && r.GetKind() == whypb.Kind_KIND_NODE && statusOf(resp) != nil {
		// A worker's diagnosis has no cluster state, but its list has the silences. Without a list, the fault counts.
		if own, _ := whypb.NewFindingServiceClient(conn).ListFindings(ctx, &whypb.ListFindingsRequest{Quick: true}); own.GetNodeOnly() {
			silence.Mark(resp, own.GetFindings())
		}
	}
	return resp, err
}

// statusOf returns the command's result for a diagnosis.
func statusOf(resp *whypb.WhyResponse) error {
	switch isSilence := func(s *whypb.Step) bool { return s.GetStage() == silence.Stage }; {
	case resp.GetVerdict() == whypb.Verdict_VERDICT_OK, slices.ContainsFunc(resp.GetChain(), isSilence):
		return nil
	case resp.GetVerdict() == whypb.Verdict_VERDICT_WAITING:
		return command.Exit(command.ExitTimeout)
	default:
		return command.Exit(command.ExitBroken)
	}
}

func show(w io.Writer, resp *whypb.WhyResponse) {
	fmt.Fprintln(w, command.Printable(resp.GetSummary()))
	var chain []string
	for _, s := range resp.GetChain() {
		mark := " "
		if s.GetFault() {
			mark = "!"
		}
		chain = append(chain, fmt.Sprintf("%s %-10s %s", mark, s.GetStage(), s.GetText()))
	}
	section(w, "Evidence", "", chain)
	section(w, "Last lines", "  ", resp.GetLastLines())
	if !slices.Equal(resp.GetFirstCrashLines(), resp.GetLastLines()) {
		section(w, "Last lines of the first crash", "  ", resp.GetFirstCrashLines())
	}
	section(w, "Other problems", "  ", resp.GetAlso())
	section(w, "What to do", "  ", resp.GetRemedies())
}

func section(w io.Writer, title, indent string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s:\n", title)
	}
	for _, line := range lines {
		fmt.Fprintln(w, indent+command.Printable(line))
	}
}

// diagnosis is the machine-readable output. Its lists are never null.
type diagnosis struct {
	Service                   string `json:",omitempty"` // only in the diagnosis of a stack
	Verdict, Cause, Summary   string
	Chain                     []step
	LastLines, Also, Remedies []string
	FirstCrashLines           []string `json:",omitempty"`
}

type step struct {
	Stage, Text string
	Fault       bool
}

func diagnosisOf(resp *whypb.WhyResponse) diagnosis {
	a := diagnosis{
		Verdict: enumName(resp.GetVerdict()), Cause: enumName(resp.GetCause()), Summary: resp.GetSummary(), Chain: []step{},
		LastLines:       append([]string{}, resp.GetLastLines()...),
		FirstCrashLines: resp.GetFirstCrashLines(),
		Also:            append([]string{}, resp.GetAlso()...),
		Remedies:        append([]string{}, resp.GetRemedies()...),
	}
	for _, s := range resp.GetChain() {
		a.Chain = append(a.Chain, step{s.GetStage(), s.GetText(), s.GetFault()})
	}
	return a
}

// enumName converts an enum name such as CAUSE_NO_QUORUM to "no-quorum".
func enumName(value fmt.Stringer) string {
	_, name, _ := strings.Cut(value.String(), "_")
	return strings.ReplaceAll(strings.ToLower(name), "_", "-")
}
