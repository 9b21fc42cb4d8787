package scheduler

import (
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRequiredAffinities(t *testing.T) {
	const zone = ",topology=node.labels.zone"
	for name, tt := range map[string]struct{ db, dbRule, dbNode, web, webRule, want, explained string }{
		"with a service":      {db: "1@c", web: "2", webRule: "service==db,required", want: "2@c", explained: "the required affinity to service db selects no task"},
		"without its tasks":   {web: "1", webRule: "service==db,required", want: "task affinity not satisfied on 3 nodes"},
		"away from a service": {db: "1@a 1@b", web: "2", webRule: "service!=db,required", want: "2@c", explained: "the required anti-affinity to service db selects 1 task"},
		"in another zone":     {db: "1@a", web: "2", webRule: "service!=db,required" + zone, want: "2@c"},
		"repelled":            {db: "1@a", dbRule: "service!=web,required" + zone, web: "2", want: "2@c"},
		"away from itself":    {web: "4", webRule: "service!=web,required", want: "1@a 1@b 1@c 1@no suitable node"},
		"mutual":              {db: "1", dbRule: "service==web,required", web: "3", webRule: "service==db,required", want: "3@a"},
		"mutual, one pinned":  {db: "1", dbRule: "service==web,required", dbNode: "c", web: "3", webRule: "service==db,required", want: "3@c"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, "a,zone=x b,zone=x c,zone=y")
			for _, s := range [][4]string{{"web", tt.web, tt.webRule}, {"db", tt.db, tt.dbRule, tt.dbNode}} {
				p := &clusterpb.Placement{Affinities: strings.Fields(s[2])}
				if s[3] != "" {
					p.Constraints = []string{"node.id==" + s[3]}
				}
				w.Put(s[0], func(svc *clusterpb.ServiceSpec) { svc.Task.Placement = p })
				addTasks(t, w, s[0], s[1], place(p))
			}
			w.Settle(Controller())
			if got := placement(w, "web"); !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			var why []string
			for _, v := range Explain(w.State, w.Service("web"), w.Now) {
				why = append(why, v.GetWhy()...)
			}
			if !strings.Contains(strings.Join(why, "; "), tt.explained) {
				t.Errorf("the explanation is %q, want %q", why, tt.explained)
			}
		})
	}
}
