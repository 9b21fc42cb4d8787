package plan

import (
	"fmt"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

func (w podWorld) relabel(stackName, task, app string) *raftpb.Change {
	return w.write(stackName, fmt.Sprintf(`task_metadata{key:%q value{labels{key:"app" value:%q}}}`, task, app))
}

func TestEditedLabelsMoveBalancers(t *testing.T) {
	w := newPodWorld(t)
	w.expect("vip", w.balancer(`selector{requirements{key:"app" values:"primary"}} ports{port:80 target:80}`))
	w.expect("vip a[10.1.0.2] [80]", w.relabel("shop", "a", "primary"))
	w.expect("vip", w.relabel("shop", "a", "replica"))
}

func TestEditedLabelsSelectPolicies(t *testing.T) {
	w := newPodWorld(t)
	svc, _ := w.st.Service("a")
	w.expect("", edited(svc, func(s *clusterpb.ServiceSpec) {
		s.TaskPolicies = []*clusterpb.TaskPolicy{{Tasks: appIs("primary"), AllowFrom: []*clusterpb.Caller{{Tasks: &clusterpb.TaskSelector{Labels: appIs("client")}}}}}
	}))
	for _, step := range []struct{ stack, task, app, want string }{
		{"shop", "a", "primary", "[a] true"},
		{"blog", "x", "client", "[a] true[10.1.0.9/32]"},
		{"blog", "x", "other", "[a] true"},
		{"shop", "a", "replica", "[a] false"},
	} {
		var got string
		for _, s := range w.expect("", w.relabel(step.stack, step.task, step.app)).GetServices() {
			for _, p := range s.GetTaskPolicies() {
				got += fmt.Sprint(p.GetTaskIds(), p.GetIsolated())
				for _, c := range p.GetCallers() {
					got += fmt.Sprint(c.GetPrefixes())
				}
			}
		}
		if got != step.want {
			t.Errorf("%+v: sent %q", step, got)
		}
	}
}
