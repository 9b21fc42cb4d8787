package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding/deadvoter"
	"github.com/muster/muster/internal/finding/overlay"
	"github.com/muster/muster/internal/wait"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	memberpb "github.com/muster/muster/proto/member/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
)

// joinStepTimeout limits each step of a join that waits for the managers. It is long enough for an election.
const joinStepTimeout = 45 * time.Second

// certificateGrace is how long a canceled join waits for a certificate that it has requested.
const certificateGrace = 5 * time.Second

// joiner is one attempt to join a cluster. See manager/membership/DESIGN.md.
type joiner struct {
	candidate
	request  *nodepb.JoinClusterRequest
	host     address.Host
	settings address.Settings
	cluster  *capb.IssueNodeCertificateResponse
	warnings []string
}

// join joins this node to a cluster with a join token.
func (n *Node) join(ctx context.Context, r *nodepb.JoinClusterRequest) (*nodepb.JoinClusterResponse, error) {
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	if m := n.member.Load(); m != nil && m.holder.Current().Check(time.Now()) != nil {
		return m.rejoin(ctx, r)
	}
	if err := n.checkNotMember(); err != nil {
		return nil, err
	}
	j := &joiner{candidate: candidate{node: n, from: origin{manager: address.WithPort(r.GetRemoteAddr())}}, request: r}
	if err := j.requestCertificate(ctx); err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{j.enroll, j.checkHost, j.checkControlPath, j.register, j.checkDataPath, j.finish} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, j.undo(ctx))
		}
	}
	if err := j.activate(context.WithoutCancel(ctx)); err != nil {
		return nil, fmt.Errorf("this node has joined, but its availability is not set (%w): use \"muster node update --availability\" on a manager", err)
	}
	j.member.awaitRouting(ctx)
	if path := j.cluster.GetDataPath(); path != nil { // an older leader does not report it
		j.warnings = append(j.warnings, overlay.Warnings(j.settings.AdvertisedDataPath(), path.GetEncrypted())...)
	}
	if j.member.store != nil {
		j.warnOfDeadVoters(ctx)
	}
	id := j.credentials.Identity
	return &nodepb.JoinClusterResponse{NodeId: id.NodeID, Role: id.Role, Warnings: j.warnings}, nil
}

// requestCertificate validates the addresses, and then adds the node to the cluster's node list.
func (j *joiner) requestCertificate(ctx context.Context) (err error) {
	network := j.node.cfg.Network
	if j.host, err = network.Host(); err != nil {
		return err
	}
	if err := j.resolveToward(ctx, j.from.manager); err != nil {
		return err
	}
	if err := j.checkPorts(); err != nil {
		return err
	}
	// After a cancellation, briefly keep waiting for the response. The leader may have added the node already, and only
	// the certificate lets the node remove itself. The next step then fails, and the join is undone.
	delayed, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		wait.Sleep(delayed, certificateGrace)
		cancel()
	})()
	j.credentials, j.cluster, err = mtls.Join(delayed, j.from.manager, j.request.GetToken(), grpc.WithContextDialer(network.Dial))
	return j.host.ExplainUnreachable(err)
}

// enroll drains the node, so that it gets no task while the join can still fail, and saves its credentials. A
// paused node would get the pods of DaemonSets.
func (j *joiner) enroll(ctx context.Context) error {
	j.from.format = j.cluster.GetFormat()
	err := j.call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		if j.credentials.Identity.Role == role.Manager && feature.EncryptionAtRest.At(j.from.format) {
			unlock, err := controlpb.NewClusterServiceClient(conn).GetUnlockKey(ctx, &controlpb.GetUnlockKeyRequest{})
			if err != nil {
				return err
			}
			j.from.unlockKey = unlock.GetKey()
		}
		return introduce(ctx, conn, clusterpb.NodeSpec_AVAILABILITY_DRAIN)
	})
	if err != nil {
		return fmt.Errorf("join via %s: %w", j.from.manager, err)
	}
	return j.prepare()
}

func (j *joiner) register(ctx context.Context) error {
	j.settings.Managers = []string{j.from.manager}
	return j.start(ctx, j.settings)
}

// finish makes the membership permanent. A manager becomes a voter only now, because the quorum must not depend on a
// node whose join may be undone.
func (j *joiner) finish(ctx context.Context) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if m := j.member; m.store != nil {
		if err := m.requestVoterRole(context.WithoutCancel(ctx), m.otherManagers); err != nil {
			return err
		}
	}
	return j.commit()
}

// activate reports the node's images and volumes, and then sets the requested availability.
func (j *joiner) activate(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, joinStepTimeout, call.ErrNoLeader())
	defer cancel()
	if err := j.member.worker.Confirm(ctx); err != nil {
		return err
	}
	return j.call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return introduce(ctx, conn, j.request.GetAvailability())
	})
}

// warnOfDeadVoters adds a warning if another manager is unreachable. The join has succeeded, so a failure is ignored.
func (j *joiner) warnOfDeadVoters(ctx context.Context) {
	_ = j.call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		j.warnings = append(j.warnings, deadvoter.Warnings(ctx, conn)...)
		return nil
	})
}

// call sends a call to a manager.
func (j *joiner) call(ctx context.Context, do func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, joinStepTimeout)
	defer cancel()
	return j.connector().AskAny(ctx, j.managers, do)
}

func introduce(ctx context.Context, conn *grpc.ClientConn, a clusterpb.NodeSpec_Availability) error {
	_, err := memberpb.NewMemberServiceClient(conn).Introduce(ctx, &memberpb.IntroduceRequest{Availability: a})
	return err
}
