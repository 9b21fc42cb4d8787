package judge

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/manager/internal/authztest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestQuotedNodeStatusIsRedacted(t *testing.T) {
	const address = "198.51.100.7"
	status := &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_UNWELL, Message: "data plane: cannot reach " + address}
	text := statusOf(&clusterpb.Node{Status: status}, time.Now())
	if got := authztest.Redact(t, text); !strings.Contains(text, address) || strings.Contains(got, address) {
		t.Errorf("%q is redacted to %q", text, got)
	}
}
