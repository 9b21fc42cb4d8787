package data

import (
	"crypto/rand"
	"testing"

	"github.com/muster/muster/integration/internal/scenario"
)

func TestMoveToStandbySendsOnlyChanges(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		rows := make([]byte, 1<<20)
		rand.Read(rows)
		o.put("w1", string(rows))
		o.awaitRound()
		rand.Read(rows[:8<<10])
		o.put("w1", string(rows))
		o.do("volume move data wal --to w2")
		var most int64
		for s := range o.History() {
			for _, v := range scenario.NodeIn(s, o.Nodes["w2"]).GetVolumes() {
				if v.GetTransfer().GetMoveId() != "" {
					most = max(most, v.GetTransfer().GetReceivedBytes())
				}
			}
		}
		if equal := o.get("w2") == string(rows); !equal || most == 0 || most > 16<<10 {
			t.Errorf("a pass received %d bytes for a change of 8 KiB; the content is equal: %t", most, equal)
		}
	})
}
