package suspicion

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/suspicion"
)

// TestSuspectedNode crosses each fault with each length and each role of the victim. A row has a name such as
// "three-managers/leader/frozen/20s". The rows of a topology and a role share a cluster.
func TestSuspectedNode(t *testing.T) {
	var rows []suspicion.Row
	for _, seconds := range []time.Duration{2, 5, 20, 60} {
		for _, fault := range []suspicion.Fault{suspicion.LinkDown, suspicion.ControlPortClosed, suspicion.Stopped, suspicion.Killed, suspicion.Frozen} {
			rows = append(rows, suspicion.Row{Fault: fault, Length: seconds * time.Second})
		}
	}
	for _, layout := range []suspicion.Layout{
		{Managers: 1, Victim: suspicion.Worker},
		{Managers: 1, Victim: suspicion.Leader},
		{Managers: 3, Victim: suspicion.Worker},
		{Managers: 3, Victim: suspicion.Follower},
		{Managers: 3, Victim: suspicion.Leader},
	} {
		layout.Run(t, rows...)
	}
}
