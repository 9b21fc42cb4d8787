package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newVersionCommand(env *command.Env) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "version [OPTIONS]",
		Short: "Show the client and daemon versions",
		Args:  command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runVersion(cmd.Context(), env, format)
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `output format: json or a Go template`)
	return cmd
}

// versions is the output of "version", with Docker's field names.
type versions struct {
	Client clientVersion
	Server *serverVersion // nil if the daemon does not respond
}

type clientVersion struct{ Version, GoVersion, Os, Arch string }

type serverVersion struct{ Version, ContainerdVersion string }

// runVersion prints the client version even if the daemon does not respond.
func runVersion(ctx context.Context, env *command.Env, format string) error {
	v := versions{Client: clientVersion{env.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH}}
	var errDaemon error
	if v.Server, errDaemon = fetchServerVersion(ctx, env); format != "" {
		return errors.Join(render.Inspect(env.Out, format, []any{v}), errDaemon)
	}
	fmt.Fprintf(env.Out, "Client: %s (%s, %s/%s)\n", v.Client.Version, v.Client.GoVersion, v.Client.Os, v.Client.Arch)
	if v.Server != nil {
		fmt.Fprintf(env.Out, "Daemon: %s\ncontainerd: %s\n", v.Server.Version, v.Server.ContainerdVersion)
	}
	return errDaemon
}

// fetchServerVersion queries the connected daemon. With a tcp host, that is one of the managers.
func fetchServerVersion(ctx context.Context, env *command.Env) (*serverVersion, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	s, err := nodepb.NewLocalServiceClient(conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	if errdefs.IsNotImplemented(err) || errdefs.IsPermissionDenied(err) {
		// Fall back to the leader's version. The control port serves GetStatus only to callers with a user's
		// credential. In release 08fe4ff7 and earlier, it does not serve GetStatus at all.
		return fetchLeaderVersion(ctx, conn)
	}
	if err != nil {
		return nil, err
	}
	return &serverVersion{s.GetVersion(), s.GetContainerdVersion()}, nil
}

func fetchLeaderVersion(ctx context.Context, conn grpc.ClientConnInterface) (*serverVersion, error) {
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	i := slices.IndexFunc(nodes, (*controlpb.NodeView).GetLeader)
	if i < 0 {
		return nil, cmp.Or(err, call.ErrNoLeader())
	}
	d := nodes[i].GetNode().GetDescription()
	return &serverVersion{d.GetVersion(), d.GetContainerdVersion()}, nil
}
