package findings

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

func newExplainCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "explain CODE",
		Short: "Show the meaning and the usual remedies of a code",
		Long:  `Show the meaning and the usual remedies of a code from a finding, a notification or a "why" command. It needs no cluster.`,
		Args:  command.ExactArgs(1),
		RunE:  func(_ *cobra.Command, args []string) error { return explain(env, args[0]) },
	}
}

var markdownLink = lazyregexp.New(`\[([^]]+)\]\([^)]+\)`)

func explain(env *command.Env, code string) error {
	kind := finding.Explain(finding.CauseOf(code))
	if kind.Title == "" {
		return command.Misusef(`unknown code %s: use a code that "muster findings" shows, such as crash-loop`, text.Quote(code))
	}
	code = finding.Code(kind.Cause)
	for _, topic := range topics {
		if meaning, ok := topic.meanings[code]; ok {
			fmt.Fprintf(env.Out, "%s: %s\n", code, markdownLink().ReplaceAllString(meaning, "$1"))
		}
	}
	if len(kind.Remedies) > 0 {
		fmt.Fprintf(env.Out, "\nWhat to do:\n  %s\n", finding.Args{}.Fill(strings.Join(kind.Remedies, "\n  ")))
	}
	return nil
}
