package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
)

type updateOptions struct {
	node         string
	availability clusterpb.NodeSpec_Availability // unspecified means unchanged
	role         clusterpb.NodeRole              // unspecified means unchanged
	labelAdd     [][2]string
	labelRemove  []string
	taints       []constraint.Taint
	taintRemove  []string
	wait         bool
	timeout      time.Duration
}

func newUpdateCommand(env *command.Env) *cobra.Command {
	var opts updateOptions
	cmd := &cobra.Command{
		Use:   "update [OPTIONS] NODE",
		Short: "Update a node's availability, role, labels and taints",
		Long:  "Update a node's availability, role, labels and taints. With --wait, wait for a drain to finish. The command always waits for a role change.\n\n" + command.DrainStatusHelp,
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.node = args[0]
			return runUpdate(cmd.Context(), env, opts)
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "availability", "", "active, pause (no new tasks) or drain (no tasks)", flags.Availability, flags.Into(&opts.availability))
	flags.Var(fs, "role", "", "node role: manager or worker; same as \"node promote\" and \"node demote\"", flags.NodeRole, flags.Into(&opts.role))
	flags.Repeatable(flags.Var(fs, "label-add", "", "add or replace a node label", flags.Label, flags.Append(&opts.labelAdd)))
	flags.Repeatable(flags.Var(fs, "label-rm", "", "remove a node label by its key", flags.Name, flags.Append(&opts.labelRemove)))
	flags.Repeatable(flags.Var(fs, "taint", "", "add a taint, which excludes tasks that do not tolerate it: KEY[=VALUE]:no-schedule (new tasks) or KEY[=VALUE]:no-execute (all tasks)", flags.Taint, flags.Append(&opts.taints)))
	flags.Repeatable(flags.Var(fs, "taint-rm", "", "remove a taint by its key", flags.Name, flags.Append(&opts.taintRemove)))
	flags.On(fs, &opts.wait, "wait", "", "with --availability drain, wait until the node has no tasks left")
	opts.timeout = 15 * time.Minute
	flags.Default(flags.Var(fs, "timeout", "", "maximum time to wait, with --wait or --role; 0 is unlimited", flags.Limit, flags.Into(&opts.timeout)), "15m")
	return cmd
}

func runUpdate(ctx context.Context, env *command.Env, opts updateOptions) error {
	if opts.wait && opts.availability != clusterpb.NodeSpec_AVAILABILITY_DRAIN {
		return command.Misusef("--wait requires --availability drain")
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	nodes := controlpb.NewNodeServiceClient(conn)
	id, err := opts.write(ctx, env, nodes)
	if err != nil {
		return err
	}
	if opts.role != clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED {
		change := roleChange{env: env, nodes: nodes, to: opts.role, timeout: opts.timeout, self: selfID(ctx, env)}
		if err := change.wait(ctx, id, opts.node); err != nil {
			return err
		}
		change.warn(ctx, conn)
	}
	fmt.Fprintln(env.Out, opts.node)
	if !opts.wait {
		return nil
	}
	names, err := task.Resolve(ctx, nodes)
	if err != nil {
		return err
	}
	return waitEmpty(ctx, env, controlpb.NewTaskServiceClient(conn), controlpb.NewVolumeServiceClient(conn), names, id, opts.timeout)
}

// write changes the spec of the node, and returns its id.
func (o updateOptions) write(ctx context.Context, env *command.Env, nodes controlpb.NodeServiceClient) (id string, err error) {
	err = client.Update(ctx,
		func() (*controlpb.NodeView, error) { return get(ctx, env, nodes, o.node) },
		func(v *controlpb.NodeView) error {
			n := v.GetNode()
			id = n.GetId()
			_, err := nodes.UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: id, Version: n.GetVersion(), Spec: o.apply(n.GetSpec())})
			return err
		})
	return id, err
}

// apply returns the spec with the changes.
func (o updateOptions) apply(old *clusterpb.NodeSpec) *clusterpb.NodeSpec {
	s := &clusterpb.NodeSpec{}
	proto.Merge(s, old)
	if o.availability != clusterpb.NodeSpec_AVAILABILITY_UNSPECIFIED {
		s.Availability = o.availability
	}
	s.Role = cmp.Or(o.role, s.GetRole())
	labels := make(map[string]string)
	maps.Copy(labels, s.GetLabels())
	for _, key := range o.labelRemove {
		delete(labels, key)
	}
	for _, kv := range o.labelAdd {
		labels[kv[0]] = kv[1]
	}
	s.Labels = labels
	s.Taints = slices.DeleteFunc(s.GetTaints(), func(have string) bool {
		t, err := constraint.ParseTaint(have)
		return err == nil && slices.Contains(o.taintRemove, t.Key)
	})
	for _, t := range o.taints {
		s.Taints = withTaint(s.GetTaints(), t)
	}
	return s
}

// withTaint adds a taint, replacing an existing taint with the same key.
func withTaint(list []string, t constraint.Taint) []string {
	i := slices.IndexFunc(list, func(have string) bool {
		old, err := constraint.ParseTaint(have)
		return err == nil && old.Key == t.Key
	})
	if i < 0 {
		return append(list, t.String())
	}
	list[i] = t.String()
	return list
}
