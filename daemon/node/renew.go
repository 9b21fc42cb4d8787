package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/finding"
	capb "github.com/muster/muster/proto/ca/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

// renewer returns the component that keeps the node's certificate valid.
func (m *member) renewer() *mtls.Renewer {
	return &mtls.Renewer{
		Holder:      m.holder,
		Request:     m.requestCertificate,
		Soon:        m.renew,
		RoleChanged: func(clusterpb.NodeRole) { m.node.roleChanged.Notify() },
		Save:        m.node.cfg.keys.SaveCredentials,
		Wanted:      m.wanted,
	}
}

// requestCertificate requests a certificate from a manager. Managers reject a node whose own certificate is
// invalid. Such a node checks whether clock skew is the cause and, if it is a manager, reissues its
// own certificate. A worker can replace a certificate from the future.
func (m *member) requestCertificate(ctx context.Context, csr []byte) (resp *capb.IssueNodeCertificateResponse, err error) {
	if m.condition() != nil {
		skew := mtls.CheckClock(ctx, m.otherManagers(), grpc.WithContextDialer(m.connect.Dial))
		if m.manager == nil {
			if skew != nil {
				return nil, skew
			}
			return m.requestReplacement(ctx, csr)
		}
		if skew != nil {
			// Only log the skew. It comes from an unauthenticated response, which must not be able to block the
			// renewal.
			m.log.ErrorContext(ctx, "this manager's certificate is not valid according to its clock", "err", skew)
		}
		return m.manager.Reissue(ctx, csr)
	}
	err = m.callManager(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		resp, err = capb.NewCAServiceClient(conn).IssueNodeCertificate(ctx, &capb.IssueNodeCertificateRequest{CsrPem: csr})
		return err
	})
	return resp, err
}

func (m *member) hasFutureCertificate() bool {
	return time.Now().Before(m.holder.Current().Certificate.Leaf.NotBefore)
}

// failures returns the node's failing checks. A certificate from the future is one of them.
func (m *member) failures() []trouble.Failure {
	failures := m.node.cfg.Troubles.Failures()
	if err := m.condition(); err != nil && m.hasFutureCertificate() {
		return append(slices.Clip(failures), trouble.Failure{Err: &finding.Error{Cause: whypb.Cause_CAUSE_CLOCK_SKEW, Text: err.Error()}})
	}
	return failures
}

// requestReplacement requests a certificate for a worker whose certificate is invalid.
func (m *member) requestReplacement(ctx context.Context, csr []byte) (resp *capb.IssueNodeCertificateResponse, err error) {
	err = errors.New("managers accept only a valid certificate")
	if !m.hasFutureCertificate() {
		return nil, err
	}
	for _, addr := range m.otherManagers() {
		if resp, err = m.holder.Current().RequestReplacement(ctx, addr, csr, grpc.WithContextDialer(m.connect.Dial)); err == nil {
			break
		}
	}
	return resp, err
}

// blameClock returns the skew of this node's clock if that explains a failure to reach the cluster. Otherwise it
// returns the failure.
func (m *member) blameClock(ctx context.Context, cause whypb.Cause, failure error) (whypb.Cause, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a status request waits for the result
	defer cancel()
	if skew := mtls.CheckClock(ctx, m.otherManagers(), grpc.WithContextDialer(m.connect.Dial)); skew != nil {
		return whypb.Cause_CAUSE_CLOCK_SKEW, skew
	}
	if m.hasFutureCertificate() {
		return whypb.Cause_CAUSE_CLOCK_SKEW, failure
	}
	return cause, failure
}

// rejoin uses a join token to get a new certificate for a member whose certificate is invalid. The node keeps its
// identity and its tasks. A listen address is ignored instead of rejected, because Docker's client always sends one.
func (m *member) rejoin(ctx context.Context, r *nodepb.JoinClusterRequest) (*nodepb.JoinClusterResponse, error) {
	if r.GetAdvertiseAddr() != "" || r.GetDataPathAddr() != "" || r.GetAvailability() > clusterpb.NodeSpec_AVAILABILITY_ACTIVE {
		return nil, fmt.Errorf("this node is already a member, and rejoining only renews its certificate: omit the address and availability options: %w",
			errdefs.ErrInvalidArgument)
	}
	next, err := mtls.Rejoin(ctx, r.GetRemoteAddr(), r.GetToken(), m.holder.Current(), grpc.WithContextDialer(m.connect.Dial))
	if err != nil {
		return nil, err
	}
	if err := m.renewer().Adopt(next); err != nil {
		return nil, err
	}
	return &nodepb.JoinClusterResponse{NodeId: next.Identity.NodeID, Role: next.Identity.Role}, nil
}
