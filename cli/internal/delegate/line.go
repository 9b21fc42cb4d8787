package delegate

import (
	"cmp"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// line is a command line whose flag values are not interpreted yet, because muster and Docker allow different
// values.
type line struct {
	flags []setting
	args  []string
}

type setting struct{ name, value string }

// parseLine parses the arguments of a command that takes both tasks and standalone containers. It accepts
// the flags of cmd and the flags that only Docker's command has.
func parseLine(cmd *cobra.Command, args []string) (line, error) {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.AddFlagSet(cmd.LocalFlags())
	fs.AddFlagSet(cmd.InheritedFlags())
	if cmd.Name() == "restart" {
		fs.StringP("signal", "s", "", "")
		fs.StringP("timeout", "t", "", "")
		fs.String("time", "", "")
	}
	if cmd.Name() != "exec" && cmd.Name() != "top" {
		return parseFlags(fs, args)
	}
	// In exec, the target is followed by more flags and then a command. In top, the target is followed by the options
	// of ps.
	fs.SetInterspersed(false)
	l, err := parseFlags(fs, args)
	if err != nil || len(l.args) == 0 {
		return l, err
	}
	if rest, err := parseFlags(fs, l.args[1:]); err == nil {
		l = line{append(l.flags, rest.flags...), append(l.args[:1:1], rest.args...)}
	}
	return l, nil
}

// parseFlags parses args without setting the flags of fs.
func parseFlags(fs *pflag.FlagSet, args []string) (l line, err error) {
	err = fs.ParseAll(args, func(f *pflag.Flag, value string) error {
		l.flags = append(l.flags, setting{f.Name, value})
		return nil
	})
	l.args = slices.Clone(fs.Args())
	return l, err
}

// take removes a flag from the line and returns its last value, or "".
func (l *line) take(name string) (value string) {
	l.flags = slices.DeleteFunc(l.flags, func(s setting) bool {
		if s.name == name {
			value = s.value
		}
		return s.name == name
	})
	return value
}

// takeInto is like take, and stores the value in field unless the flag is absent.
func (l *line) takeInto(field *string, name string) { *field = cmp.Or(l.take(name), *field) }

// words returns the line as arguments.
func (l *line) words() (words []string) {
	for _, s := range l.flags {
		words = append(words, "--"+s.name+"="+s.value)
	}
	return slices.Concat(words, []string{"--"}, l.args)
}

// targets returns the arguments that name a task or a container.
func (l *line) targets(command string) (names []string) {
	switch command {
	case "exec", "top":
		return l.args[:min(1, len(l.args))]
	case "cp":
		for _, arg := range l.args {
			if name, _, ok := strings.Cut(arg, ":"); ok && !strings.Contains(name, "/") && !strings.HasPrefix(arg, ".") && !filepath.IsAbs(arg) {
				names = append(names, name)
			}
		}
		return names
	}
	return l.args
}
