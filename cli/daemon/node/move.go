package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/daemon/address"
	"github.com/muster/muster/dispatcher/mtls"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// move makes the member that n is known at another address of its machine. Tasks
// and their connections go on as over a restart of the daemon. When it fails,
// the member is as it was.
func move(ctx context.Context, n *Node, r *nodepb.MoveNodeRequest) (*nodepb.MoveNodeResponse, error) {
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	m := n.member.Load()
	if m == nil {
		return nil, fmt.Errorf("this node is in no cluster: it has no address there: %w", errdefs.ErrFailedPrecondition)
	}
	old := m.settings
	next, err := moved(m, r)
	if err != nil {
		return nil, err
	}
	n.log.InfoContext(ctx, "this node moves", "from", old.Advertise, "to", next.Advertise, "data_path", next.DataPath)
	again, err := n.restart(ctx, m, func(ctx context.Context) (*member, error) {
		return settle(ctx, n, next, m.holder.Current())
	})
	if err != nil {
		return nil, fmt.Errorf("this node stays at %s: %w", old.Advertise, err)
	}
	again.awaitRouting(ctx)
	return &nodepb.MoveNodeResponse{Addr: next.Advertise.String()}, nil
}

// moved returns the settings of the member at its new address.
func moved(m *member, r *nodepb.MoveNodeRequest) (next address.Settings, err error) {
	h, err := m.node.cfg.Network.Host()
	if err != nil {
		return next, err
	}
	listen := r.GetListenAddr()
	if listen == "" {
		listen = m.settings.Listen.String()
	}
	if next, err = h.Resolve(r.GetAdvertiseAddr(), listen, r.GetDataPathAddr()); err != nil {
		return next, err
	}
	own := m.settings.Advertise.String()
	next.Managers = slices.DeleteFunc(slices.Clone(m.managers()), func(a string) bool { return a == own })
	if remote := r.GetRemoteAddr(); remote != "" {
		next.Managers = append(next.Managers, address.WithPort(remote))
	}
	if m.isManager() {
		next.Managers = append(next.Managers, next.Advertise.String())
	}
	return next, nil
}

// settle starts the member at its new address and has the cluster know it.
func settle(ctx context.Context, n *Node, s address.Settings, credentials *mtls.Credentials) (*member, error) {
	m, err := n.startMember(ctx, s, credentials, nil)
	if err != nil {
		return nil, err
	}
	if m.manager != nil {
		// Any manager may lead, or come to: a lone one only after a moment.
		err = m.askForVote(ctx, func() []string { return s.Managers })
	}
	if err == nil {
		err = s.Save(n.cfg.StateDir)
	}
	if err != nil {
		return nil, errors.Join(err, m.stop())
	}
	return m, nil
}
