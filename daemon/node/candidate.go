package node

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/daemon/connect"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/founding"
)

// origin is the source of a new member's state. At most one of founding, restore and manager is set.
type origin struct {
	// format is the state format of the cluster.
	format   uint32
	founding *founding.Founding
	// restore writes the raft directory.
	restore func() error
	// manager is the control address through which the node joins.
	manager string
	// unlockKey locks the node's keys from the start, unless it is empty.
	unlockKey string
}

// candidate is a node that is becoming a member. The steps are prepare, start and commit. Until commit has saved the
// settings, undo reverts them, also after a restart of the daemon.
type candidate struct {
	node        *Node
	credentials *mtls.Credentials // nil after a restart, if they are missing or locked
	from        origin
	started     bool    // the host's network may have changed
	member      *member // nil unless it runs
}

// become makes the node the first manager of a new or restored cluster. On error it leaves nothing behind.
func (n *Node) become(ctx context.Context, s address.Settings, credentials *mtls.Credentials, from origin) error {
	c := candidate{node: n, credentials: credentials, from: from}
	err := c.prepare()
	if err == nil {
		err = c.start(ctx, s)
	}
	if err == nil {
		err = c.commit()
	}
	if err != nil {
		return errors.Join(err, c.undo(ctx))
	}
	if from.restore == nil { // do not wait after a restore, because there is no leader yet
		c.member.awaitRouting(ctx)
	}
	return nil
}

// prepare creates the member's initial state.
func (c *candidate) prepare() error {
	cfg := &c.node.cfg
	if err := cfg.wipe(); err != nil {
		return err
	}
	if err := cfg.prepare(c.from); err != nil {
		return err
	}
	return cfg.keys.SaveCredentials(c.credentials)
}

// start starts the member. Except in a restore, it waits until the member has registered.
func (c *candidate) start(ctx context.Context, s address.Settings) (err error) {
	c.started = true
	c.member, err = c.node.startMember(context.WithoutCancel(ctx), s, c.credentials, c.from)
	if err != nil || c.from.restore != nil {
		return err
	}
	return c.member.awaitRegistration(ctx)
}

// commit makes the membership permanent.
func (c *candidate) commit() error {
	if err := c.member.settings.Save(c.node.cfg.StateDir); err != nil {
		return err
	}
	if err := c.node.cfg.unmarkUnfinished(); err != nil {
		return err
	}
	c.node.member.Store(c.member)
	return nil
}

// undo removes the node from the cluster and the member from the host, even if ctx is done.
func (c *candidate) undo(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	// Withdraw while the member runs: if it has become a voter, the quorum may need it.
	err := c.withdraw(ctx)
	switch {
	case c.member != nil:
		return errors.Join(err, c.member.stop(), c.clearHost(ctx))
	case c.started:
		return errors.Join(err, c.node.abandon(ctx))
	}
	return errors.Join(err, c.node.cfg.wipe())
}

// clearHost removes the data plane and the state of the stopped member. After an error it keeps the state, so that the
// next start of the daemon tries again.
func (c *candidate) clearHost(ctx context.Context) error {
	on := c.member.machine
	release := on.Release // needs no containerd, which is gone if the daemon is stopping
	if len(maps.Collect(c.member.worker.Observed)) > 0 {
		release = func(ctx context.Context) error { return removeContainers(ctx, on) }
	}
	if err := errors.Join(release(ctx), on.Plane.Remove(ctx)); err != nil {
		return err
	}
	return c.node.cfg.wipe()
}

// withdraw removes a joining node from the cluster's node list.
func (c *candidate) withdraw(ctx context.Context) error {
	if c.from.manager == "" {
		return nil
	}
	if c.credentials == nil {
		return errors.New(`the cluster still lists this node: remove it with "muster node rm --force" on a manager`)
	}
	if err := c.connector().Forget(ctx, c.managers); err != nil {
		// Do not wrap err, because the failure of the join determines the status code.
		return fmt.Errorf(`the cluster still lists this node (%s): run "muster node rm --force %s" on a manager`, err.Error(), c.credentials.Identity.NodeID)
	}
	return nil
}

// connector prefers the member's credentials, which may have been renewed.
func (c *candidate) connector() connect.Connector {
	if c.member != nil {
		return c.member.connect
	}
	return c.node.connectAs(c.credentials)
}

// managers returns the control addresses of the managers that a joining node can call.
func (c *candidate) managers() []string {
	if c.member == nil {
		return []string{c.from.manager}
	}
	return append([]string{c.from.manager}, c.member.otherManagers()...)
}
