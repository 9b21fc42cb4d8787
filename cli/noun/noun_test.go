package noun

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
)

// fruit is an example object type, and orchard is its store.
type fruit struct {
	ID, Name, Colour string
}

type orchard map[string]fruit

func (o orchard) get(name string) (fruit, error) {
	f, ok := o[name]
	if !ok {
		return f, fmt.Errorf("no fruit %q: %w", name, errdefs.ErrNotFound)
	}
	return f, nil
}

func connect() (orchard, error) {
	return orchard{"pear": {"p1", "pear", "green"}, "apple": {"a1", "apple", "red"}}, nil
}

// run runs a command line and returns its output.
func run(t *testing.T, cmd *cobra.Command, env *command.Env, args ...string) (string, error) {
	t.Helper()
	out := new(bytes.Buffer)
	env.Out, env.Now = out, time.Now
	cmd.SetArgs(args)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func listFruit(env *command.Env, find func(context.Context, orchard, []string, filter.Values) ([]fruit, error)) *cobra.Command {
	return List[orchard, fruit]{
		Connect: connect,
		Table:   func() render.Table { return render.Table{{Field: "ID", Header: "ID"}, {Field: "Name", Header: "NAME"}} },
		Filters: []filter.Filter[fruit]{
			filter.Prefix("name", func(f fruit) string { return f.Name }),
			filter.Word("colour", func(f fruit) string { return f.Colour }, "red", "green"),
		},
		Find:    find,
		Compare: func(a, b fruit) int { return cmp.Compare(a.Name, b.Name) },
		Rows:    Each(func(f fruit) render.Row { return render.Row{"ID": f.ID, "Name": f.Name} }),
	}.Command(env, &cobra.Command{Use: "ls"})
}

func TestList(t *testing.T) {
	all := func(_ context.Context, o orchard, _ []string, _ filter.Values) (list []fruit, err error) {
		for _, f := range o {
			list = append(list, f)
		}
		return list, nil
	}
	tests := map[string]struct {
		args []string
		want string
	}{
		"sorted":     {[]string{"--format", "{{.Name}}"}, "apple\npear\n"},
		"quiet":      {[]string{"-q"}, "a1\np1\n"},
		"by name":    {[]string{"-q", "-f", "name=pe"}, "p1\n"},
		"by colour":  {[]string{"-q", "-f", "colour=red"}, "a1\n"},
		"by both":    {[]string{"-q", "-f", "colour=red", "-f", "name=pe"}, ""},
		"as a table": {[]string{"-f", "name=a"}, "ID        NAME\na1        apple\n"},
		"no match":   {[]string{"-f", "name=x"}, "ID        NAME\n"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			env := new(command.Env)
			if got, err := run(t, listFruit(env, all), env, tt.args...); got != tt.want || err != nil {
				t.Errorf("output = %q, %v, want %q", got, err, tt.want)
			}
		})
	}
}

func TestListValidatesFlagsBeforeQuery(t *testing.T) {
	for _, args := range [][]string{{"-f", "colour=blue"}, {"-f", "taste=sweet"}, {"--format", "{{.Taste}}"}} {
		env, queried := new(command.Env), false
		out, err := run(t, listFruit(env, func(context.Context, orchard, []string, filter.Values) ([]fruit, error) {
			queried = true
			return nil, nil
		}), env, args...)
		if err == nil || queried || out != "" {
			t.Errorf("%q: %v, %q, asked %v", args, err, out, queried)
		}
	}
}

// TestFilterHelp checks that the help identifies keys that match by prefix.
func TestFilterHelp(t *testing.T) {
	const want = "keys are name, colour; a prefix is enough for name (repeatable)"
	if usage := listFruit(new(command.Env), nil).Flags().Lookup("filter").Usage; !strings.HasSuffix(usage, want) {
		t.Errorf("help = %q, want suffix %q", usage, want)
	}
}

// TestListPrintsPartialResults checks that a non-nil list is printed even if it is returned with an error.
func TestListPrintsPartialResults(t *testing.T) {
	broken := errors.New("broken")
	for want, found := range map[string][]fruit{"": nil, "ID        NAME\n": {}, "ID        NAME\na1        apple\n": {{ID: "a1", Name: "apple"}}} {
		env := new(command.Env)
		out, err := run(t, listFruit(env, func(context.Context, orchard, []string, filter.Values) ([]fruit, error) {
			return found, broken
		}), env)
		if !errors.Is(err, broken) || out != want {
			t.Errorf("%v: %q, %v, want %q and the error", found, out, err, want)
		}
	}
}

func TestInspect(t *testing.T) {
	tests := map[string]struct {
		args []string
		want string
		errs int // names that are not found
	}{
		"one":            {[]string{"-f", "{{.Colour}}", "pear"}, "green\n", 0},
		"some not found": {[]string{"-f", "{{.ID}}", "plum", "pear", "fig", "apple"}, "p1\na1\n", 2},
		"none found":     {[]string{"plum"}, "[]\n", 1},
		"pretty":         {[]string{"--pretty", "fig", "pear", "apple"}, "Name: pear\n\nName: apple\n", 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			env := new(command.Env)
			cmd := Inspect[orchard, fruit]{
				Connect: connect,
				Get:     func(_ context.Context, o orchard, name string) (fruit, error) { return o.get(name) },
				Shape:   func(f fruit) any { return f },
				Pretty:  func(w io.Writer, f fruit, _ time.Time) { fmt.Fprintln(w, "Name:", f.Name) },
			}.Command(env, &cobra.Command{Use: "inspect"})
			out, err := run(t, cmd, env, tt.args...)
			if out != tt.want || errdefs.IsNotFound(err) != (tt.errs > 0) {
				t.Errorf("output = %q, %v, want %q", out, err, tt.want)
			}
			if err != nil && strings.Count(err.Error(), "not found") != tt.errs {
				t.Errorf("error = %v, want %d names", err, tt.errs)
			}
		})
	}
}

func TestRemove(t *testing.T) {
	env := new(command.Env)
	cmd := Remove[orchard]{
		Connect: connect,
		Remove: func(_ context.Context, o orchard, name string) ([]string, error) {
			_, err := o.get(name)
			return []string{name}, err
		},
	}.Command(env, &cobra.Command{Use: "rm"})
	if out, err := run(t, cmd, env, "pear", "fig", "apple"); out != "pear\napple\n" || !errdefs.IsNotFound(err) {
		t.Errorf("output = %q, %v, want the existing objects and an error", out, err)
	}
}

func TestConnectionErrorIsReportedOnce(t *testing.T) {
	refused := errors.New("refused")
	env := new(command.Env)
	cmd := Remove[orchard]{Connect: func() (orchard, error) { return nil, refused }}.Command(env, &cobra.Command{Use: "rm"})
	if _, err := run(t, cmd, env, "pear", "apple"); err != refused { //nolint:errorlint // one error, not one per name
		t.Errorf("error = %v, want %v once", err, refused)
	}
}
