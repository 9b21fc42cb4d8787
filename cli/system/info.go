package system

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/system"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/findings"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/engine"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
)

// NewInfoCommand returns "muster info", which is also "muster system info".
func NewInfoCommand(env *command.Env) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "info [OPTIONS]",
		Short: "Show the state of this node's daemon",
		Args:  command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runInfo(cmd.Context(), env, format)
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `output format: json or a Go template`)
	return cmd
}

// info is the output of "info": Docker's fields plus muster's own.
type info struct {
	// Info has Docker's other fields. It is set only if a template needs them, because they take several calls.
	*system.Info
	ServerVersion string
	Swarm         docker.Swarm

	State             string
	Error             string `json:",omitempty"`
	NodeID            string
	ClusterID         string
	Role              string
	NodeAddr          string
	Managers          []string
	Version           string
	ContainerdVersion string
	ContainerdPID     int32 `json:",omitempty"`
	DataPathEncrypted bool
	Warnings          []string `json:",omitempty"`
}

func runInfo(ctx context.Context, env *command.Env, format string) error {
	local, err := env.Local()
	if err != nil {
		return err
	}
	s, err := local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return err
	}
	i := info{
		ServerVersion: s.GetVersion(), Swarm: docker.SwarmOf(s),
		State:  enumName(s.GetState().String(), "STATE_"),
		Error:  s.GetErr(),
		NodeID: s.GetNodeId(), ClusterID: s.GetClusterId(), Role: enumName(s.GetRole().String(), "NODE_ROLE_"),
		NodeAddr: s.GetNodeAddr(), Managers: s.GetManagers(),
		Version: s.GetVersion(), ContainerdVersion: s.GetContainerdVersion(), ContainerdPID: s.GetContainerdPid(),
		DataPathEncrypted: s.GetDataPathEncrypted(), Warnings: s.GetWarnings(),
	}
	if i.Swarm.ControlAvailable && showsCounts(format) {
		i.Swarm.Managers, i.Swarm.Nodes = countNodes(ctx, env)
	}
	if format != "" {
		return i.format(ctx, env, format)
	}
	i.write(env.Out)
	for _, warning := range finding.Warnings(s) {
		env.Warn(command.Printable(warning))
	}
	if !i.Swarm.ControlAvailable {
		return nil
	}
	for _, line := range findings.Summary(ctx, env, func(f *clusterpb.Finding) bool {
		return !slices.ContainsFunc(s.GetFindings(), func(own *clusterpb.Finding) bool { return finding.ID(own) == finding.ID(f) })
	}) {
		env.Warn(line)
	}
	return nil
}

// showsCounts reports whether an output format may show the numbers of managers and nodes. Other formats must not wait
// for a leader, because scripts poll the node's state with them.
func showsCounts(format string) bool {
	// The alternatives are a count, the entire Swarm, and the entire output as JSON.
	counts := regexp.MustCompile(`\.Swarm(\.(Managers|Nodes)\b|[^.\w])|json\s+[.$][\s})]|[{(\s][.$]\s*\|\s*json`)
	return format == "" || format == "json" || counts.MatchString(format)
}

// countNodes returns the numbers of managers and of all nodes. Both are 0 if the nodes cannot be listed promptly, for
// example without a quorum.
func countNodes(ctx context.Context, env *command.Env) (managers, all int) {
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := env.Control()
	if err != nil {
		return 0, 0
	}
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return 0, 0
	}
	for _, v := range nodes {
		if v.GetNode().GetRole() == role.Manager {
			managers++
		}
	}
	return managers, len(nodes)
}

func (i info) format(ctx context.Context, env *command.Env, format string) error {
	err := render.Inspect(env.Out, format, []any{i})
	if err == nil {
		return nil
	}
	if conn, failed := env.Control(); failed == nil {
		i.Info, _ = engine.Info(ctx, conn) // without these fields, the template fails again
	}
	return render.Inspect(env.Out, format, []any{i})
}

// write prints i with the wording and layout of "docker info", because scripts search for lines
// such as "Swarm: active".
func (i info) write(w io.Writer) {
	line := func(key string, value any) {
		if text := fmt.Sprint(value); text != "" && text != "0" {
			fmt.Fprintf(w, "%s: %s\n", key, command.Printable(text))
		}
	}
	line("Swarm", i.State)
	line(" Error", i.Error)
	if i.NodeID != "" {
		line(" NodeID", i.NodeID)
		line(" Is Manager", i.Swarm.ControlAvailable)
		line(" ClusterID", i.ClusterID)
		line(" Managers", i.Swarm.Managers)
		line(" Nodes", i.Swarm.Nodes)
		line(" Node Address", i.NodeAddr)
		line(" Data Path Encrypted", i.DataPathEncrypted)
	}
	if len(i.Managers) > 0 {
		fmt.Fprintf(w, " Manager Addresses:\n  %s\n", strings.Join(i.Managers, "\n  "))
	}
	line("Server Version", i.Version)
	line("containerd version", i.ContainerdVersion)
	line("containerd PID", i.ContainerdPID)
}

// enumName returns the user-facing name of an enum value.
func enumName(s, prefix string) string {
	if s = strings.TrimPrefix(s, prefix); s == "UNSPECIFIED" {
		return ""
	}
	return strings.ToLower(s)
}
