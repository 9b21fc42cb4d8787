package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/drain"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

const (
	pollInterval = 500 * time.Millisecond
	// progressDelay is the delay before a step reports the reason for its wait.
	progressDelay = 10 * time.Second
)

// upgradeNode takes one node through all steps. Each step is idempotent.
func (u *upgrader) upgradeNode(ctx context.Context, n *clusterpb.Node) error {
	s, err := u.plan(ctx, n)
	if err != nil {
		return err
	}
	before, err := client.ListServices(ctx, u.services)
	if err != nil {
		return err
	}
	if s.drain {
		if err := u.drain(ctx, n); err != nil {
			return err
		}
	}
	if s.restart {
		if err := u.restart(ctx, n); err != nil {
			return err
		}
	}
	if err := u.watch(ctx, n); err != nil {
		return err
	}
	if err := u.editNode(ctx, n.GetId(), unmark); err != nil {
		return err
	}
	err = u.await(ctx, n, func(ctx context.Context) error {
		now, err := client.ListServices(ctx, u.services)
		return errors.Join(err, checkRecovered(before, now))
	})
	if err == nil {
		fmt.Fprintf(u.env.Out, "%s runs version %s.\n", lifecycle.NodeName(n), u.version)
	}
	return err
}

func (u *upgrader) drain(ctx context.Context, n *clusterpb.Node) error {
	u.printStatus(n, "draining")
	names, err := task.Resolve(ctx, u.nodes)
	if err != nil {
		return err
	}
	if err := u.editNode(ctx, n.GetId(), markDrained); err != nil {
		return err
	}
	return u.await(ctx, n, func(ctx context.Context) error {
		left, err := u.liveTasks(ctx, n.GetId())
		if len(left) == 0 {
			return err
		}
		reasons, err := drain.Explain(ctx, u.tasks, names, left)
		if err != nil {
			return err
		}
		return fmt.Errorf("tasks are still on the node (--no-drain skips the drain): %s", reasons)
	})
}

func (u *upgrader) restart(ctx context.Context, n *clusterpb.Node) error {
	// Check again, because another manager may have failed during the drain.
	var health *quorumpb.GetHealthResponse
	if err := u.await(ctx, n, func(ctx context.Context) (err error) {
		health, err = u.checkManagers(ctx)
		return err
	}); err != nil {
		return err
	}
	if n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER && health.GetVoters() > 1 {
		_, err := u.leader.TransferLeadership(ctx, &quorumpb.TransferLeadershipRequest{From: n.GetId()})
		if err != nil {
			return err
		}
	}
	u.printStatus(n, "restarting")
	return u.await(ctx, n, func(ctx context.Context) error {
		_, err := u.programs.RestartDaemon(call.To(ctx, n.GetId()), &upgradepb.RestartDaemonRequest{Version: u.version})
		return err
	})
}

// watch waits until two conditions have held for the entire --monitor duration: the upgraded daemon is ready
// and has not restarted, and the managers are healthy.
func (u *upgrader) watch(ctx context.Context, n *clusterpb.Node) error {
	var instance string
	var since time.Time
	return u.await(ctx, n, func(ctx context.Context) error {
		now, err := u.checkUpgraded(ctx, n.GetId())
		if now != instance {
			instance, since = now, time.Now()
		}
		if err == nil && time.Since(since) < u.monitor {
			return fmt.Errorf("it has not been healthy for %s yet", u.monitor)
		}
		return err
	})
}

// checkUpgraded returns the daemon's instance ID if the node is ready, runs the target version and the
// managers are healthy. Otherwise it returns an error that describes the problem.
func (u *upgrader) checkUpgraded(ctx context.Context, id string) (instance string, err error) {
	n, err := u.node(ctx, id)
	if err != nil {
		return "", err
	}
	if err := checkReady(n); err != nil {
		return "", err
	}
	if v := n.GetDescription().GetVersion(); v != u.version {
		return "", fmt.Errorf("it still runs version %s", v)
	}
	if _, err := u.checkManagers(ctx); err != nil {
		return "", err
	}
	return n.GetStatus().GetInstance(), nil
}

// await repeats check until it passes, for at most --timeout. Any error means "not yet", because
// the daemon that serves the client may itself be restarting, or be locked after its restart.
func (u *upgrader) await(ctx context.Context, n *clusterpb.Node, check func(context.Context) error) error {
	return poll.Loop{
		Period: pollInterval, Timeout: u.timeout, Interrupted: "the upgrade stops", ReportDelay: progressDelay,
		Report:   func(reason string) { u.printStatus(n, "waiting: "+reason) },
		TimedOut: func(reason string) error { return fmt.Errorf("after %s, %s", u.timeout, reason) },
	}.Run(ctx, func(ctx context.Context) (string, bool, error) {
		if err := check(ctx); err != nil {
			return command.Text(err), false, nil
		}
		return "", true, nil
	})
}

func (u *upgrader) printStatus(n *clusterpb.Node, text string) {
	fmt.Fprintln(u.env.Err, command.Printable(lifecycle.NodeName(n)+": "+text))
}
