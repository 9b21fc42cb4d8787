package command

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

func TestNumberOfArguments(t *testing.T) {
	tests := map[string]struct {
		args cobra.PositionalArgs
		most int    // an accepted argument count
		few  string // errors for too few and too many
		many string
	}{
		"none":        {NoArgs, 0, "", `"thing" accepts no arguments, got "a1"; usage: thing ARG...`},
		"exactly one": {ExactArgs(1), 1, `"thing" requires 1 argument, got 0; usage: thing ARG...`, `"thing" requires 1 argument, got 2; usage: thing ARG...`},
		"exactly two": {ExactArgs(2), 2, `"thing" requires 2 arguments, got 1; usage: thing ARG...`, `"thing" requires 2 arguments, got 3; usage: thing ARG...`},
		"one or more": {MinArgs(1), 1, `"thing" requires at least 1 argument, got 0; usage: thing ARG...`, ""},
		"at most one": {MaxArgs(1), 1, "", `"thing" accepts at most 1 argument, got 2; usage: thing ARG...`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			cmd := &cobra.Command{Use: "thing ARG..."}
			args := []string{"a1", "a2", "a3"}
			for n, want := range map[int]string{tt.most - 1: tt.few, tt.most: "", tt.most + 1: tt.many} {
				if n < 0 {
					continue
				}
				err := tt.args(cmd, args[:n])
				if want == "" && err != nil || want != "" && (err == nil || err.Error() != want || ExitStatus(err) != ExitMisuse) {
					t.Errorf("%d arguments: %v, want the usage error %q", n, err, want)
				}
			}
		})
	}
}

// A misspelled command fails with a suggestion instead of printing help.
func TestGroup(t *testing.T) {
	noop := func(*cobra.Command, []string) error { return nil }
	tests := map[string]struct {
		args   []string
		err    string
		output string // a substring
	}{
		"no arguments prints help": {nil, "", "Manage things"},
		"known command":            {[]string{"create"}, "", ""},
		"misspelled command":       {[]string{"craete"}, `unknown command "thing craete", did you mean "create"?; see "thing --help"`, ""},
		"prefix of two commands":   {[]string{"l"}, `unknown command "thing l", did you mean "ls" or "logs"?; see "thing --help"`, ""},
		"no similar command":       {[]string{"xylophone"}, `unknown command "thing xylophone"; see "thing --help"`, ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			group := Group("thing", "Manage things", &cobra.Command{Use: "create", RunE: noop}, &cobra.Command{Use: "ls", RunE: noop}, &cobra.Command{Use: "logs", RunE: noop})
			group.SilenceErrors, group.SilenceUsage = true, true
			var out bytes.Buffer
			group.SetOut(&out)
			group.SetArgs(append([]string{}, tt.args...))
			err := group.Execute()
			if tt.err == "" && err != nil || tt.err != "" && (err == nil || err.Error() != tt.err || ExitStatus(err) != ExitMisuse) {
				t.Errorf("error %v, want %q as a usage error", err, tt.err)
			}
			if !strings.Contains(out.String(), tt.output) || tt.err != "" && out.Len() > 0 {
				t.Errorf("output %q, want %q", out.String(), tt.output)
			}
		})
	}
}

func TestCompletion(t *testing.T) {
	names := func(context.Context, *Env) ([]string, error) {
		return []string{"web", "db", "web", "", "worker"}, nil
	}
	away := func(context.Context, *Env) ([]string, error) { return []string{"web"}, errors.New("no daemon") }
	tests := map[string]struct {
		most       int
		list       func(context.Context, *Env) ([]string, error)
		args       []string
		toComplete string
		want       []string
	}{
		"all names, deduplicated":   {0, names, nil, "", []string{"db", "web", "worker"}},
		"prefix":                    {0, names, nil, "w", []string{"web", "worker"}},
		"skips names already given": {0, names, []string{"web"}, "w", []string{"worker"}},
		"last allowed argument":     {2, names, []string{"web"}, "", []string{"db", "worker"}},
		"argument limit reached":    {1, names, []string{"web"}, "", nil},
		"daemon unreachable":        {0, away, nil, "", nil},
		"static word list":          {0, Words("yes", "no"), nil, "y", []string{"yes"}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			cmd := &cobra.Command{}
			cmd.SetContext(t.Context())
			got, directive := Complete(&Env{}, tt.most, tt.list)(cmd, tt.args, tt.toComplete)
			if !slices.Equal(got, tt.want) || directive != cobra.ShellCompDirectiveNoFileComp {
				t.Errorf("offered %q (%d), want %q and no files", got, directive, tt.want)
			}
		})
	}
}

// Tab completion times out if the daemon hangs.
func TestCompletionTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, cmd, start := &Env{}, &cobra.Command{}, time.Now()
		cmd.SetContext(t.Context())
		hangs := func(ctx context.Context, env *Env) ([]string, error) {
			if env.Patience != completeTimeout {
				t.Errorf("timeout for the daemon is %s", env.Patience)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if got, _ := Complete(env, 0, hangs)(cmd, nil, ""); len(got) > 0 || time.Since(start) != completeTimeout {
			t.Errorf("offered %q after %s", got, time.Since(start))
		}
	})
}

// Each completion gets its own copy of the words, so sorting one copy does not affect the others.
func TestWordsAreCopied(t *testing.T) {
	list := Words("b", "a")
	first, _ := list(t.Context(), nil)
	slices.Sort(first)
	if second, _ := list(t.Context(), nil); !slices.Equal(second, []string{"b", "a"}) {
		t.Errorf("second call returned %q", second)
	}
}
