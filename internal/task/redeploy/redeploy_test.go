package redeploy

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestOnlyFailuresAreRetried(t *testing.T) {
	for text, want := range map[string]bool{
		`update {state: STATE_PAUSED message: "update paused: exit status 1"}`:  true,
		`update {state: STATE_ROLLBACK_PAUSED traffic {result: RESULT_FAILED}}`: true,
		`update {state: STATE_PAUSED traffic {result: RESULT_FAILED}}`:          false,
		`update {state: STATE_PAUSED message: "paused by the user"}`:            false,
		`update {state: STATE_PAUSED} paused_to_zero: true`:                     false,
		`update {state: STATE_UPDATING}`:                                        false,
		`job {runs {state: STATE_REPLACED}}`:                                    false,
		`job {runs {state: STATE_FAILED}}`:                                      true,
		`job {runs {state: STATE_FAILED} runs {state: STATE_COMPLETED}}`:        false,
		`job {runs {state: STATE_FAILED}} spec {job {schedule: "@daily"}}`:      false,
	} {
		svc := new(clusterpb.Service)
		if err := prototext.Unmarshal([]byte(text), svc); err != nil {
			t.Fatal(err)
		}
		if got := Pending(svc); (got != "") != want {
			t.Errorf("%s: pending work is %q", text, got)
		}
	}
}
