// Package deadvoter warns a user who adds a manager while another one is unreachable. The new manager does not replace
// the unreachable one, which still counts toward the quorum.
package deadvoter

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/role"
)

const timeout = 5 * time.Second

// Warnings returns the warning, or nothing if all voters are reachable. Call it after the manager was added. That has
// succeeded, so a failure to list the nodes is not reported.
func Warnings(ctx context.Context, conn grpc.ClientConnInterface) []string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nodes, err := page.All(func(token string) ([]*controlpb.NodeView, string, error) {
		r, err := controlpb.NewNodeServiceClient(conn).ListNodes(ctx, &controlpb.ListNodesRequest{PageToken: token})
		return r.GetNodes(), r.GetNextPageToken(), err
	})
	if err != nil {
		return nil
	}
	return warningsOf(nodes)
}

func warningsOf(nodes []*controlpb.NodeView) []string {
	var unreachable []string
	working := 0
	for _, v := range nodes {
		switch n := v.GetNode(); {
		case role.Desired(n) != role.Manager:
		case role.Votes(n) && v.GetManager() == controlpb.NodeView_REACHABILITY_UNREACHABLE:
			unreachable = append(unreachable, lifecycle.NodeName(n))
		case role.Votes(n) || lifecycle.Connected(n): // a promotion may be in progress
			working++
		}
	}
	if len(unreachable) == 0 {
		return nil
	}
	slices.Sort(unreachable)
	voters := working + len(unreachable)
	quorum, risk := voters/2+1, ""
	if working <= quorum {
		risk = ", so the next failure loses it"
	}
	return []string{fmt.Sprintf(`unreachable managers still count toward the quorum, which needs %d of %d managers and has %d%s: `+
		`bring back %s, or run "muster node demote %s"`, quorum, voters, working, risk, strings.Join(unreachable, ", "), strings.Join(unreachable, " "))}
}
