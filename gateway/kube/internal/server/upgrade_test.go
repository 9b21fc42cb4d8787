package server

import (
	"testing"
	"time"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/spec"
)

func TestWorkloadIsTranslatedAgainAfterAnUpgrade(t *testing.T) {
	run(t, func(c apiClient) {
		settled := func() (*clusterpb.ServiceSpec, uint64) {
			time.Sleep(2*janitorInterval + time.Millisecond)
			c.daemon.mu.Lock()
			defer c.daemon.mu.Unlock()
			return c.daemon.services["default_db_sts"].GetSpec(), c.daemon.index
		}
		c.daemon.format = format.Third
		c.createMap("a", "")
		c.create(statefulSets, statefulSet(""))
		before, _ := settled()
		kubetest.Must(c.t, format.Check(&clusterpb.Cluster{Format: format.Third}, before))

		c.daemon.format = format.Fourth
		c.createMap("b", "")
		after, index := settled()
		kubetest.Equal(c.t, "account", after.GetTask().GetServiceAccount().GetName(), "default")
		kubetest.Equal(c.t, "the pods stay", spec.SameTask(before.GetTask(), after.GetTask(), nil, nil), true)
		_, later := settled()
		kubetest.Equal(c.t, "index of the last write", later, index)
	})
}
