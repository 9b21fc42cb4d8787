package cluster

import (
	"context"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// setCAConfig replaces the external CAs in next. It also replaces the rotation counter, unless the
// new value is 0.
func setCAConfig(next *clusterpb.ClusterSpec, in swarm.CAConfig) error {
	if in.ForceRotate != 0 {
		next.ForceRotate = in.ForceRotate
	}
	next.ExternalCas = nil
	for _, e := range in.ExternalCAs {
		if e == nil {
			continue
		}
		if !strings.EqualFold(string(e.Protocol), string(swarm.ExternalCAProtocolCFSSL)) {
			return rest.Invalidf("invalid Protocol %s of an external CA: must be cfssl", text.Quote(string(e.Protocol)))
		}
		next.ExternalCas = append(next.ExternalCas, &clusterpb.ExternalCA{Url: e.URL, CaCert: []byte(e.CACert), Options: e.Options})
	}
	return nil
}

// putSpec changes the cluster spec from current to next. It also rotates the root CA if the CA config
// supplies a new root or the rotation counter has changed.
func (h handlers) putSpec(ctx context.Context, version uint64, current, next *clusterpb.ClusterSpec, in swarm.CAConfig) error {
	if in.SigningCACert == "" && in.SigningCAKey == "" && next.GetForceRotate() == current.GetForceRotate() {
		_, err := h.cluster.UpdateCluster(ctx, &controlpb.UpdateClusterRequest{Version: version, Spec: next})
		return err
	}
	_, err := h.cluster.RotateRootCA(ctx, &controlpb.RotateRootCARequest{
		Version: version, Spec: next, CaCert: []byte(in.SigningCACert), CaKey: []byte(in.SigningCAKey),
	})
	return err
}
