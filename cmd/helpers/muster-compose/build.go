package main

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime/debug"

	"github.com/docker/buildx/commands"
	_ "github.com/docker/buildx/driver/docker" // the only driver: BuildKit behind the Engine API
	"github.com/docker/buildx/util/cobrautil"
	"github.com/docker/buildx/util/desktop"
	"github.com/docker/buildx/version"
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	clidebug "github.com/docker/cli/cli/debug"
	solvererrdefs "github.com/moby/buildkit/solver/errdefs"
	"github.com/moby/buildkit/util/grpcerrors"
	_ "github.com/moby/buildkit/util/grpcutil/encoding/proto" // BuildKit's faster codec
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

// Exit statuses of Buildx.
const (
	exitInternal    = 100
	exitExhausted   = 102
	exitInterrupted = 130
)

const noDefaultAttestations = "BUILDX_NO_DEFAULT_ATTESTATIONS"

// configureBuildx sets the process-wide state of Buildx.
func configureBuildx() {
	// Set Buildx's version, because Compose rejects a Buildx that reports none.
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == version.Package {
				version.Version = module.Version
			}
		}
	}
	// Disable the default attestation, which records the time of the build. That timestamp would change the digest of
	// an unchanged image, and every deploy would replace the service's tasks.
	if _, set := os.LookupEnv(noDefaultAttestations); !set {
		_ = os.Setenv(noDefaultAttestations, "1")
	}
	// Buildx prints links to Docker Desktop if it finds Desktop's files in the home directory. It checks only once, so
	// trigger that check now, with the home directory unset.
	for _, name := range []string{"HOME", "USERPROFILE"} {
		if value, ok := os.LookupEnv(name); ok {
			_ = os.Unsetenv(name)
			defer os.Setenv(name, value)
		}
	}
	desktop.BuildBackendEnabled()
}

func buildCommands(docker *command.DockerCli) []*cobra.Command {
	builder := frontend.Group("builder", "Manage builds and the build cache", buildx(docker, "bake", "build", "du", "prune", "version")...)
	builder.Aliases = []string{"buildx"}
	return append(buildx(docker, "build"), builder, frontend.Group("image", "Manage images", buildx(docker, "build")...))
}

// buildx returns the named commands of Buildx. They use the daemon's builder, whatever "docker buildx use"
// or BUILDX_BUILDER selects.
func buildx(docker *command.DockerCli, names ...string) []*cobra.Command {
	root := commands.NewRootCmd("buildx", false, docker)
	if err := root.PersistentFlags().Set("builder", command.DefaultContextName); err != nil {
		panic(err) // Buildx no longer has the flag
	}
	named := frontend.Detach(root, names...)
	for _, cmd := range named {
		cmd.Aliases = nil
		if cmd.Name() == "build" {
			cmd.Short = "Build an image from a Dockerfile"
		}
		// Accept --builder as a hidden flag, because Compose and scripts pass it.
		if cmd.Flags().Lookup("builder") == nil { // "version" has its own
			cmd.Flags().String("builder", "", "")
		}
		cmd.Flags().Lookup("builder").Hidden = true
		// Provide --debug, because Buildx's summary of warnings suggests that flag.
		cmd.Flags().BoolP("debug", "D", false, "Show the details of warnings")
		cmd.PersistentPreRunE = applyBuildxFlags
	}
	return named
}

func applyBuildxFlags(cmd *cobra.Command, _ []string) error {
	if on, _ := cmd.Flags().GetBool("debug"); on {
		clidebug.Enable()
	}
	if name := cmd.Flags().Lookup("builder").Value.String(); name != "" && name != command.DefaultContextName {
		return errors.New("builder " + name + ": muster has only the builder \"default\"; check --builder and BUILDX_BUILDER")
	}
	return nil
}

// report is like frontend.Report, with the source excerpts and exit statuses of Buildx.
func report(w io.Writer, err error) int {
	if status, ok := errors.AsType[cobrautil.ExitCodeError](err); ok {
		return int(status)
	}
	code := grpcerrors.Code(err)
	if code == codes.Canceled || errors.Is(err, context.Canceled) {
		return exitInterrupted
	}
	printSources(w, err)
	switch code {
	case codes.Internal:
		err = cli.StatusError{Cause: err, StatusCode: exitInternal}
	case codes.ResourceExhausted:
		err = cli.StatusError{Cause: err, StatusCode: exitExhausted}
	default:
	}
	return frontend.Report(w, err)
}

// printSources prints the lines of the Dockerfile that caused err.
func printSources(w io.Writer, err error) {
	for _, source := range solvererrdefs.Sources(err) {
		_ = source.Print(w)
	}
}
