// Build compiles the client for this computer and the programs for Linux servers, and installs them for the current
// user. It needs only Go. docs/guides/install.md describes its use, and DESIGN.md its decisions.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/muster/muster/internal/programs"
)

const (
	exitUsage = 2
	// none is the flag value that omits the servers' programs, or runc.
	none = "none"
)

// options are the command's flags.
type options struct {
	prefix, version, runcURL string
	arches                   []string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:], os.Stderr)
	stop()
	os.Exit(status)
}

func run(ctx context.Context, args []string, out io.Writer) (status int) {
	opts, err := parseOptions(args, out)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		return exitUsage
	}
	b := &builder{options: opts, out: out}
	if err := b.run(ctx); err != nil {
		if ctx.Err() != nil {
			err = errors.New("interrupted; run the command again to resume")
		}
		_, _ = fmt.Fprintln(out, "build:", err)
		return 1
	}
	return 0
}

// parseOptions prints its own errors.
func parseOptions(args []string, out io.Writer) (options, error) {
	opts := options{arches: programs.Arches()}
	flags := flag.NewFlagSet(programs.BuildCommand, flag.ContinueOnError)
	flags.SetOutput(out)
	flags.StringVar(&opts.prefix, "prefix", "", "install into bin and lib/muster of this `directory` (default GOPATH, usually ~/go)")
	flags.Func("arch", "the servers' `architecture`: amd64, arm64, or none for only the client (default amd64,arm64)", opts.setArches)
	flags.Func("version", "the `version` of the build (default from git)", opts.setVersion)
	flags.Func("runc-url", "`URL` of runc's releases, or none to use the servers' own runc (default "+runcReleases+")", opts.setRuncURL)
	if err := flags.Parse(args); err != nil {
		return opts, err
	}
	if flags.NArg() > 0 {
		err := fmt.Errorf("unexpected argument %q: the command has only flags; see --help", flags.Arg(0))
		_, _ = fmt.Fprintln(out, err)
		return opts, err
	}
	return opts, nil
}

// setArches also accepts the names that "uname -m" prints.
func (o *options) setArches(value string) error {
	o.arches = nil
	if value == none {
		return nil
	}
	for arch := range strings.SplitSeq(strings.NewReplacer("x86_64", "amd64", "aarch64", "arm64").Replace(value), ",") {
		if !slices.Contains(programs.Arches(), arch) {
			return errors.New("use amd64, arm64, both with a comma, or none")
		}
		if !slices.Contains(o.arches, arch) {
			o.arches = append(o.arches, arch)
		}
	}
	return nil
}

func (o *options) setVersion(value string) error {
	if valid, _ := regexp.MatchString(`^\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?$`, value); !valid {
		return errors.New("use MAJOR.MINOR.PATCH[-PRERELEASE], such as 1.2.0 or 1.2.0-rc.1")
	}
	o.version = value
	return nil
}

func (o *options) setRuncURL(value string) error {
	isURL := strings.HasPrefix(value, "https://") || strings.HasPrefix(value, "http://")
	if !isURL && value != none {
		return errors.New("use an http:// or https:// URL, or none")
	}
	o.runcURL = strings.TrimSuffix(value, "/")
	return nil
}
