package node

import (
	"context"
	"crypto/tls"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/ca"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/role"
)

// kubeCertificateRetry is the delay after a failure to issue the certificate of the Kubernetes API.
const kubeCertificateRetry = 30 * time.Second

// KubeCertificate returns the certificate of the Kubernetes API for a client that requests serverName, or nil if the
// node is not in a cluster. serverName is empty if the client connects to an IP address.
func KubeCertificate(ctx context.Context, n *Node, serverName string) *tls.Certificate {
	m, own := n.member.Load(), Certificate(n)
	if m == nil || m.store == nil || own == nil || own.Leaf.VerifyHostname(serverName) == nil {
		return own
	}
	return m.kubeCertificate.get(ctx, m, own)
}

// kubeCertificate is a manager's second certificate, which also covers its addresses and the Service "kubernetes". The
// node's own certificate omits them, so an external CA that rejects these names cannot lock the node out.
type kubeCertificate struct {
	mu      sync.Mutex
	current *tls.Certificate
	// current is replaced at renewAt, or when the version of the cluster's roots and settings changes.
	renewAt time.Time
	version uint64
}

// get returns the certificate, or fallback if none can be issued.
func (k *kubeCertificate) get(ctx context.Context, m *member, fallback *tls.Certificate) *tls.Certificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	st, now := m.store.State(), time.Now()
	if st.Cluster() == nil { // the log has not been replayed yet
		return fallback
	}
	if k.version == st.Cluster().GetVersion() && now.Before(k.renewAt) {
		return k.current
	}
	cluster := proto.CloneOf(st.Cluster())
	proto.Merge(cluster, &clusterpb.Cluster{Spec: &clusterpb.ClusterSpec{TlsSans: m.kubeNames()}})
	authority := ca.AuthorityOf(cluster, st.Secrets()).Via(ca.Client{Dial: m.node.cfg.Network.Dial, Credentials: m.holder.Current})
	// Other clients share the result, so this client must not cancel the request.
	issued, err := authority.Issue(context.WithoutCancel(ctx), m.identity().NodeID, role.Manager)
	k.version = cluster.GetVersion()
	if err == nil {
		k.current, k.renewAt = &issued.Certificate, now.Add(issued.Certificate.Leaf.NotAfter.Sub(now)/2)
		return k.current
	}
	m.log.WarnContext(ctx, "cannot issue the certificate of the Kubernetes API", "err", err)
	k.renewAt = now.Add(kubeCertificateRetry)
	if k.current == nil || k.renewAt.After(k.current.Leaf.NotAfter) {
		k.current = fallback
	}
	return k.current
}

func (m *member) kubeNames() []string {
	names := []string{
		"kubernetes", "kubernetes.default", "kubernetes.default.svc", kubename.Host("default", "kubernetes"), kubename.APIAddress,
		"localhost", "127.0.0.1", "::1", m.settings.Advertise.Addr().String(),
	}
	if listen, err := netip.ParseAddrPort(m.node.cfg.KubeAddr); err == nil && !listen.Addr().IsUnspecified() {
		names = append(names, listen.Addr().String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}
