package images

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/proto/image"
)

type skewedCluster struct {
	Cluster
	skew time.Duration
}

func (c skewedCluster) LastTaggedAt(string) int64 { return time.Now().Add(c.skew).UnixNano() }

func TestNewTagIsLaterDespiteClockSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for skew, want := range map[time.Duration]time.Duration{-time.Hour: 0, time.Hour: time.Hour + 1} {
			labels := New(Config{Cluster: skewedCluster{skew: skew}}).orderTag(image.Ref{}, loadedNow())
			if got := labels[taggedAtLabel]; got != strconv.FormatInt(time.Now().Add(want).UnixNano(), 10) {
				t.Errorf("with a skew of %v, the timestamp is %s, want %v from now", skew, got, want)
			}
		}
	})
}
