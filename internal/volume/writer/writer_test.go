package writer

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestCheck(t *testing.T) {
	const standby, superseded, fenced, failing = "has a standby", "is superseded", "a failover has superseded", "is failing over"
	for record, want := range map[string]struct{ taskAlone, containerAlone, container, reader string }{
		``:                                    {},
		`standby{source:"a" target:"a"}`:      {},
		`standby{source:"a" target:"b"}`:      {taskAlone: standby, containerAlone: standby},
		`copies{superseded:true}`:             {taskAlone: superseded},
		`copies{superseded:true fenced:true}`: {taskAlone: superseded, containerAlone: fenced, container: fenced},
		`copies{superseded:true fenced:true missing:true}`:             {},
		`standby{source:"a"} move{failover:true phase:PHASE_COPYING}`:  {taskAlone: standby, containerAlone: standby},
		`standby{source:"a"} move{failover:true phase:PHASE_STOPPING}`: {standby, failing, failing, failing},
		`move{failover:true phase:PHASE_DONE}`:                         {},
	} {
		v := new(clusterpb.Volume)
		if err := prototext.Unmarshal([]byte(`id:"data" `+record), v); err != nil {
			t.Fatal(err)
		}
		c, restricted := CopyOf(v)
		if restricted != (want.taskAlone != "") {
			t.Errorf("%s: restricted is %t", record, restricted)
		}
		mounts := []Copy{{Volume: "other"}, c}
		expect := func(s Start, reason string) {
			t.Helper()
			got := Check(s)
			if !strings.Contains(got.Reason, reason) || reason == "" && got.Reason != "" || got.Final != (reason == fenced) {
				t.Errorf("%s: %+v: got %+v, want %q", record, s, got, reason)
			}
		}
		expect(Start{Writes: mounts}, want.taskAlone)
		expect(Start{Writes: mounts, Leader: true}, "")
		expect(Start{Reads: mounts}, "")
		expect(Start{Container: true, Writes: mounts}, want.containerAlone)
		expect(Start{Container: true, Writes: mounts, Leader: true}, want.container)
		expect(Start{Container: true, Reads: mounts}, want.reader)
	}
}

func TestSharedStorageNeedsLeader(t *testing.T) {
	for _, leader := range []bool{false, true} {
		if got := Check(Start{SharedStorage: true, Leader: leader}); (got == Refusal{}) != leader {
			t.Errorf("leader %t: %+v", leader, got)
		}
	}
}
