package lease

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestObstacle(t *testing.T) {
	with := func(c *clusterpb.ContainerSpec) *clusterpb.TaskSpec {
		return &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{}, c}}
	}
	for want, task := range map[string]*clusterpb.TaskSpec{
		"":                                    with(&clusterpb.ContainerSpec{CapAdd: []string{"CAP_SYS_NICE"}}),
		"it is privileged":                    with(&clusterpb.ContainerSpec{Privileged: true}),
		"it has the capability CAP_NET_ADMIN": with(&clusterpb.ContainerSpec{CapAdd: []string{"CAP_NET_ADMIN"}}),
		"it has the capability ALL":           with(&clusterpb.ContainerSpec{CapAdd: []string{"ALL"}}),
	} {
		if got := Obstacle(task); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A report must not count for a setting that was changed and changed back, nor after a recovery.
func TestReportMatchesOneVersion(t *testing.T) {
	v, index := &clusterpb.Volume{Id: "db"}, uint64(0)
	set := func(target string, d time.Duration) {
		old := v.GetStandby()
		index++
		v.Standby = &clusterpb.VolumeStandby{Source: "a", Target: target, Lease: durationpb.New(d)}
		v.LeaseVersion = NextVersion(v, old, index)
	}
	for _, between := range []struct {
		target string
		lease  time.Duration
		counts bool
	}{{"b", time.Minute, true}, {"b", time.Hour, false}, {"b", 0, false}, {"c", time.Minute, false}, {"a", time.Minute, false}} {
		set("b", time.Minute)
		n := &clusterpb.Node{Volumes: []*clusterpb.NodeVolume{{
			Spec: &clusterpb.VolumeSpec{Name: "db"}, Fence: &clusterpb.VolumeFence{LeaseVersion: v.GetLeaseVersion()},
		}}}
		set(between.target, between.lease)
		set("b", time.Minute)
		if counts := Report(v, n, 0) != nil; counts != between.counts || Report(v, n, 1) != nil {
			t.Errorf("%+v: the report counts: %v, and in another epoch: %v", between, counts, Report(v, n, 1))
		}
	}
}
