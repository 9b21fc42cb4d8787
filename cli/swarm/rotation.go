package swarm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rootca"
)

const (
	// rotationPoll is how often the progress of a rotation is read.
	rotationPoll = 500 * time.Millisecond
	// maxNamed is the maximum number of nodes in each list of a progress line.
	maxNamed = 5
)

// rotation starts and follows a rotation of the root certificate.
type rotation struct {
	env     *command.Env
	cluster controlpb.ClusterServiceClient
	nodes   controlpb.NodeServiceClient
}

func (r rotation) read(ctx context.Context) (*clusterpb.Cluster, error) {
	resp, err := r.cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
	return resp.GetCluster(), err
}

func (r rotation) start(ctx context.Context, opts *caOptions) error {
	return client.Update(ctx, func() (*clusterpb.Cluster, error) { return r.read(ctx) }, func(c *clusterpb.Cluster) error {
		s := cmp.Or(proto.CloneOf(c.GetSpec()), new(clusterpb.ClusterSpec))
		s.ExternalCas = nil // the new root uses only the external CAs from the command line
		opts.settings.apply(s)
		_, err := r.cluster.RotateRootCA(ctx, &controlpb.RotateRootCARequest{Version: c.GetVersion(), Spec: s, CaCert: opts.cert, CaKey: opts.key})
		return err
	})
}

// await waits until all connected nodes have stopped trusting the old root.
func (r rotation) await(ctx context.Context, timeout time.Duration, quiet bool) error {
	const continues = `the rotation continues in the background, and "muster swarm ca" shows its progress`
	loop := poll.Loop{
		Period: rotationPoll, Timeout: timeout, Interrupted: continues,
		TimedOut: func(status string) error {
			return fmt.Errorf("the root CA is not rotated after %s: %s; %s", timeout, status, continues)
		},
	}
	if !quiet {
		loop.Report = func(status string) { fmt.Fprintln(r.env.Err, status) }
	}
	err := loop.Run(ctx, func(ctx context.Context) (string, bool, error) {
		p, err := r.progress(ctx)
		if err != nil {
			return "", false, fmt.Errorf("%s: %w", continues, err)
		}
		return p.String(), !p.rotating && len(p.behind) == 0, nil
	})
	if err != nil {
		return err
	}
	if !quiet {
		fmt.Fprintln(r.env.Err, "The join tokens were rotated with the root CA. Take a new backup: earlier backups contain the old root CA.")
	}
	return nil
}

func (r rotation) progress(ctx context.Context) (rotationProgress, error) {
	c, err := r.read(ctx)
	if err != nil {
		return rotationProgress{}, err
	}
	views, err := client.ListNodes(ctx, r.nodes)
	return progressOf(c, views), err
}

func progressOf(c *clusterpb.Cluster, views []*controlpb.NodeView) rotationProgress {
	p := rotationProgress{rotating: c.GetRootRotation() != nil, nodes: len(views)}
	for _, v := range views {
		n := v.GetNode()
		switch name := lifecycle.NodeName(n); {
		case rootca.UpToDate(c, n):
		case lifecycle.Connected(n) && len(n.GetDescription().GetTrustedRoots()) == 0:
			// A node that reports no trusted roots runs a version without CA rotation. A worker can be that old,
			// because enabling rotation requires only that the managers are upgraded.
			p.behind = append(p.behind, name+" (version too old: upgrade it)")
		case lifecycle.Connected(n):
			p.behind = append(p.behind, name)
		default:
			p.down = append(p.down, name)
		}
	}
	slices.Sort(p.behind)
	slices.Sort(p.down)
	return p
}

// rotationProgress is the progress of a rotation's current step.
type rotationProgress struct {
	// rotating is set during the first step, in which the cluster still uses the old root.
	rotating bool
	nodes    int
	// behind lists the connected nodes that have not completed the step. down lists the disconnected ones.
	behind, down []string
}

func (p rotationProgress) String() string {
	step, advice := "old root dropped", "they drop it when they reconnect"
	if p.rotating {
		step, advice = "new certificates", `start them, or remove them with "muster node rm"`
	}
	line := fmt.Sprintf("%s: %d/%d nodes", step, p.nodes-len(p.behind)-len(p.down), p.nodes)
	if len(p.behind) > 0 {
		line += "; waiting for " + text.List(p.behind, maxNamed)
	}
	if len(p.down) > 0 {
		line += fmt.Sprintf("; nodes that are down: %s (%s)", text.List(p.down, maxNamed), advice)
	}
	return line
}
