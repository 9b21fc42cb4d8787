package scheduler_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/manager/internal/authztest"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestQuotedNodeStatusIsRedacted(t *testing.T) {
	const address = "198.51.100.7"
	status := &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_UNWELL, Message: "data plane: cannot reach " + address}
	text := scheduler.DescribeUnready(&clusterpb.Node{Status: status})
	if got := authztest.Redact(t, text); !strings.Contains(text, address) || strings.Contains(got, address) {
		t.Errorf("%q is redacted to %q", text, got)
	}
}
