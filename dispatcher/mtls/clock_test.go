package mtls

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestClockSkewIsReported(t *testing.T) {
	leader := timestamppb.Now()
	for skew, want := range map[time.Duration]string{
		time.Hour: "<nil>", -time.Hour: "<nil>", 3 * time.Hour: "3h0m0s ahead of the leader's", -61 * time.Minute: "1h1m0s behind the leader's",
	} {
		if err := checkSkew(leader.AsTime().Add(skew), leader); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", skew, err, want)
		}
	}
	if err := checkSkew(time.Now(), nil); err != nil {
		t.Errorf("checkSkew without a manager timestamp = %v, want nil", err)
	}
}
