package schedules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/cluster"
)

var localDataActions = []action{
	{"update an application with local data", 3, canSplitData, func(o *operator) { o.useLocalData(false) }},
	{"scale an application beyond its local data", 2, canSplitData, func(o *operator) { o.useLocalData(true) }},
}

func canSplitData(o *operator) bool { return o.allOnline() && hasWorkerToSpare(o) }

// useLocalData runs the service app on one node, and then admits all others. An update must keep its tasks with their
// data. A scale-up may spread them, but only with a warning and a finding.
func (o *operator) useLocalData(scales bool) {
	o.data.names++
	home, name := pick(o.rand, o.workers.where((*host).takesTasks)), fmt.Sprint("files", o.data.names)
	mount := pick(o.rand, []string{"type=bind,src=/srv/", "src="}) + name
	o.must("service create -q --name app --replicas 2 --constraint node.hostname==%s --mount %s,dst=/d nginx", home.Name, mount)
	time.Sleep(tickPeriod)
	o.must("service update -q --force --update-order %s --constraint-rm node.hostname==%s app", pick(o.rand, []string{"stop-first", "start-first"}), home.Name)
	for _, h := range o.workers.where(func(h *host) bool { return h != home && h.isOnline() }) {
		if slices.ContainsFunc(cluster.Containers(h.Node), func(c cluster.Container) bool { return c.Task.GetServiceName() == "app" }) {
			o.report(violation(errWrongData, "an update moved a task of app from its data on %s to %s", home.Name, h.Name))
		}
	}
	if scales {
		if out := o.muster("service scale app=3"); o.succeeded(out) && !strings.Contains(out.Err, "do not see the data") {
			o.report(violation(errUnreported, "the scale-up of app has no warning: %s", out.Err))
		}
		o.await(func() error { return o.expectFinding("app", "data-split") })
		o.must("service update -q --label-add muster.allow-split=true app")
	}
	o.await(func() error {
		list, err := o.listFindings()
		if list.about("app", "data-split") {
			return violation(errFalseFinding, "%s", list)
		}
		return err
	})
	o.must("service rm app")
	time.Sleep(detectionTime)
	if !strings.HasPrefix(mount, "type=bind") {
		o.must("volume rm %s", name)
	}
}
