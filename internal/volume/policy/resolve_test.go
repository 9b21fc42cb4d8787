package policy

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestDefaultMaxAge(t *testing.T) {
	for _, tt := range []struct{ interval, delay, want time.Duration }{
		{time.Minute, 30 * time.Second, 5 * time.Minute},
		{time.Hour, 10 * time.Second, 2 * time.Hour},      // as in earlier releases
		{time.Second, 10 * time.Minute, 15 * time.Minute}, // a round may take far longer than the interval
	} {
		p := &clusterpb.VolumeProtection{Standby: "w1", StandbyInterval: durationpb.New(tt.interval), FailoverAfter: durationpb.New(tt.delay)}
		Resolve(p, nil, nil)
		if got := p.GetFailoverMaxAge().AsDuration(); got != tt.want {
			t.Errorf("the interval %s and the delay %s give %s, want %s", tt.interval, tt.delay, got, tt.want)
		}
	}
}
