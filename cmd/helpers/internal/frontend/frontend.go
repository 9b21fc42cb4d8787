// Package frontend runs commands from Docker's Go packages as subcommands of muster. See
// cli/internal/delegate/DESIGN.md.
package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/debug"
	"github.com/docker/cli/cli/flags"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel"

	"github.com/muster/muster/internal/lazyregexp"
)

// hostVar is the environment variable in which muster passes the socket of the Engine API. DOCKER_HOST is not used for
// this, so that "run -e DOCKER_HOST" and compose files still get the user's value.
const hostVar = "MUSTER_ENGINE_HOST"

// exitBadFlag is Docker's exit status for an invalid flag.
const exitBadFlag = 125

// exitCannotRun is Docker's exit status for a failure of "run" itself.
const exitCannotRun = 125

// Program is a helper program.
type Program struct {
	// Commands returns the subcommands of muster that the program implements.
	Commands func(*command.DockerCli) []*cobra.Command
	// Report prints an error of a command and returns the exit status.
	Report func(io.Writer, error) int
}

// Run runs a command line and returns the exit status.
func (p Program) Run(args []string) (status int) {
	ctx, interrupt := context.WithCancelCause(context.Background())
	defer interrupt(nil)
	var containers search
	docker, err := connect(ctx, containers.observe)
	if err != nil {
		return Report(os.Stderr, err)
	}
	otel.SetErrorHandler(debug.OTELErrorHandler) // Buildx traces builds for the builder's history; failures do not matter
	handleSignals(docker, interrupt)
	root := Root(p.Commands(docker)...)
	guardCredentials(root, docker)
	root.SetIn(docker.In())
	root.SetOut(docker.Out())
	root.SetErr(docker.Err())
	root.SetArgs(args)
	waits, restore := captureWaitErrors()
	defer restore()
	cmd, err := root.ExecuteContextC(ctx)
	hint := containers.stackHint(ctx, docker, cmd)
	if err != nil {
		hint = cmp.Or(hint, containers.taskHint(docker, cmd, err))
		status = p.Report(os.Stderr, explainDisconnect(ctx, docker.Client(), waits.explain(err)))
	}
	if hint != "" {
		fmt.Fprintln(os.Stderr, "muster:", hint)
	}
	return status
}

// connect returns a client of muster's Engine API. It sets the host explicitly, which overrides Docker's environment
// variables and Docker's current context. It does not enable Docker's telemetry.
func connect(ctx context.Context, observe client.ResponseHook) (*command.DockerCli, error) {
	host := os.Getenv(hostVar)
	if host == "" {
		return nil, errors.New("this is a helper program; use the muster command instead")
	}
	hooks := command.WithAPIClientOptions(client.WithHTTPResponseHook(printStartWarnings(os.Stderr)), client.WithHTTPResponseHook(observe))
	docker, err := command.NewDockerCli(command.WithBaseContext(ctx), hooks)
	if err != nil {
		return nil, err
	}
	return docker, initialize(docker, &flags.ClientOptions{Hosts: []string{host}})
}

// Root returns a muster command with the given subcommands.
func Root(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{Use: "muster", SilenceUsage: true, SilenceErrors: true, TraverseChildren: true}
	root.CompletionOptions.DisableDefaultCmd = true
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	root.PersistentFlags().BoolP("help", "h", false, "show help for a command")
	root.SetFlagErrorFunc(badFlag)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { writeHelp(cmd) })
	root.AddCommand(commands...)
	acceptDays(root)
	guardFileFlags(root)
	guardPrune(root)
	return root
}

func badFlag(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		switch unknown.GetSpecifiedName() {
		case "host", "H", "context", "identity":
			err = fmt.Errorf("%w: put global options directly after \"muster\"", err)
		}
	}
	return cli.StatusError{StatusCode: exitBadFlag, Status: fmt.Sprintf("%s; see %q", err, cmd.CommandPath()+" --help")}
}

// Report prints err in muster's style and returns the exit status that the docker CLI returns for it.
func Report(w io.Writer, err error) int {
	if signal, ok := errors.AsType[signalError](err); ok {
		return signal.exitStatus()
	}
	if errors.Is(err, context.Canceled) {
		return 0
	}
	if err.Error() != "" {
		fmt.Fprintln(w, "muster:", message(err))
	}
	if status, ok := errors.AsType[cli.StatusError](err); ok && status.StatusCode != 0 {
		return status.StatusCode
	}
	return 1
}

// grpcPrefix matches the text that gRPC puts before the builder's errors, and the steps with which Buildx connects to
// the builder.
var grpcPrefix = lazyregexp.New(`(?:listing workers(?: for Build)?: )?(?:failed to list workers: )?rpc error: code = (?:Unknown|FailedPrecondition) desc = `)

// message returns the text of err without Docker's prefixes and usage hint. Docker's "run" appends that hint even to
// errors that are not usage errors.
func message(err error) string {
	err = explainEncoding(err)
	text, _, _ := strings.Cut(err.Error(), "\n\nRun 'docker ")
	text = grpcPrefix().ReplaceAllString(text, "")
	text = strings.TrimPrefix(strings.TrimPrefix(text, "docker: "), "muster: ")
	return strings.NewReplacer(
		"Error response from daemon: ", "", "unknown docker command", "unknown command", "docker compose", "muster compose",
		" false schema", ": unknown key", // the wording of Compose's schema validator
		"\n\nUsage:  ", "; usage: ", "\n\nRun '", "; see '", "\n\nSee '", "; see '", "' for more information", "'",
	).Replace(strings.TrimSpace(text))
}
