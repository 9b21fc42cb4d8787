package daemon

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/standalone/bridge"
)

// sandboxDir holds the network namespaces of standalone containers. It is separate from netnsDir, where the data
// plane deletes every namespace that has no task.
func sandboxDir(cfg Config) string { return filepath.Join(cfg.RunDir, "sandboxes") }

func parseBridgePools(given []string) (pools []bridge.Pool, err error) {
	for _, text := range given {
		p, err := bridge.ParsePool(text)
		if err != nil {
			return nil, fmt.Errorf("--default-address-pool: %w", err)
		}
		pools = append(pools, p)
	}
	return pools, nil
}

func (r *runtime) newBridges() (*bridge.Manager, error) {
	pools, err := parseBridgePools(r.cfg.AddressPools)
	if err != nil {
		return nil, err
	}
	return bridge.New(bridge.Config{
		StateDir: filepath.Join(r.cfg.StateDir, "bridges"), NetnsDir: sandboxDir(r.cfg), Pools: pools,
		Resolver: r.names, Cluster: r.clusterState.Load, Overlays: overlays{r}, Events: &r.events, Log: r.log.With("part", "bridges"),
	})
}

// observedPlane is the data plane. It also records its desired state, so that bridge networks can avoid the cluster's
// subnets and ports.
type observedPlane struct {
	*ingress.Plane
	r *runtime
}

// Set implements node.Plane.
func (p observedPlane) Set(w *ingress.Want) {
	p.Plane.Set(w)
	p.r.plane.Store(p.Plane)
	p.r.clusterState.Store(w)
	p.r.bridges.Connector.Changed()
}

// Diagnose diagnoses the node and its bridge networks. Outside a cluster, it diagnoses only those and the disk. Bridge
// findings are kept separate from the data plane's findings. Otherwise "service why" would report bridge findings as
// service faults.
func (l *local) Diagnose(ctx context.Context, r *nodepb.DiagnoseRequest) (*nodepb.DiagnoseResponse, error) {
	resp, err := l.Local.Diagnose(ctx, r)
	bridges := l.runtime.bridges.Prober
	noCluster := call.ReasonOf(err) == call.ReasonNoCluster
	if !noCluster && (err != nil || !bridges.InUse()) {
		return resp, err
	}
	findings := bridges.Diagnose()
	if noCluster {
		resp = &nodepb.DiagnoseResponse{Findings: storageWarnings(ctx, l.runtime)}
		if len(findings)+len(resp.GetFindings()) == 0 && !bridges.InUse() {
			return nil, err
		}
	}
	for _, f := range findings {
		resp.Findings = append(resp.Findings, f.Text)
		for _, c := range f.Commands {
			if !slices.Contains(resp.Commands, c) {
				resp.Commands = append(resp.Commands, c)
			}
		}
	}
	return resp, nil
}

// releaseCluster frees the subnets, ports and names of a cluster that the node has left.
func (r *runtime) releaseCluster(ctx context.Context) {
	r.clusterState.Store(nil)
	r.plane.Store(nil)
	r.bridges.Connector.Leave(ctx)
	_ = r.names.Send(names.Cluster, names.Update{Whole: true}, func() {}) // an empty update has no invalid entry
}
