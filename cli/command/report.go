package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
)

// Report prints err for the user, one line per error. It prints nothing for an interrupt, because the user
// caused it. It also prints nothing for an error with an empty message, which only carries an exit status.
func Report(w io.Writer, err error) {
	for _, e := range flatten(err) {
		if e.Error() == "" || e.Error() == context.Canceled.Error() {
			continue
		}
		fmt.Fprintf(w, "muster: %s\n", Text(e))
	}
}

// flatten splits an errors.Join, which holds the errors of several targets. A joined error that is wrapped in another
// error is not split.
func flatten(err error) []error {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok || strings.Count(err.Error(), "\n") == 0 {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, flatten(e)...)
	}
	return all
}

// Text returns the message of err as one printable line. It omits the name of an error kind, such as "not found", if
// the rest of the message already implies the kind.
func Text(err error) string { return errtext.Line(err) }

// Printable returns s with nonprintable characters escaped as in Go strings: \n, \x1b. Text
// reported by nodes and containers must not be able to control the user's terminal.
func Printable(s string) string { return text.Printable(s) }

// FlagError converts a flag parser error to a usage error that names the flag, the value and the
// allowed values.
func FlagError(path string, err error) error {
	if reason, ok := unimplementedFlagMessage(path, err); ok {
		return Misusef("%w: %s; see %q", err, reason, path+" --help")
	}
	return flags.Error(path, err)
}

// Misused converts a flag parser error to a usage error. It is needed for flags that precede the command name, because
// their errors bypass FlagErrorFunc.
func Misused(path string, err error) error {
	var (
		invalid  *pflag.InvalidValueError
		unknown  *pflag.NotExistError
		required *pflag.ValueRequiredError
		syntax   *pflag.InvalidSyntaxError
	)
	if errors.Is(err, errdefs.ErrInvalidArgument) {
		return err
	}
	if errors.As(err, &invalid) || errors.As(err, &unknown) || errors.As(err, &required) || errors.As(err, &syntax) {
		return FlagError(path, err)
	}
	return err
}
