package schedules

import "strings"

var joinActions = []action{{
	"add a worker with a single-use token", 4,
	func(o *operator) bool { return len(o.workers.where((*host).isSpare)) > 0 },
	(*operator).addNodeWithOwnToken,
}}

func (o *operator) addNodeWithOwnToken() {
	h, through := pick(o.rand, o.workers.where((*host).isSpare)), pick(o.rand, o.managers.where((*host).isOnline))
	created := o.muster("swarm join-token create -q --once --label origin=token worker")
	if !o.succeeded(created) {
		return
	}
	o.cluster.Restart(h.Node)
	joined := o.succeeded(o.musterOn(h, "swarm join --token "+created.Out+" "+through.ControlAddr()))
	h.set(online)
	o.await(o.checkNodes)
	if !joined {
		return
	}
	if out := o.muster("node inspect --format {{.Spec.Labels.origin}} %s", h.Name); out.Status == 0 && strings.TrimSpace(out.Out) != "token" {
		o.report(violation(errNotDone, "%s lacks the label of its join token", h.Name))
	}
	if out := o.muster("swarm join-token ls --format {{.Status}}"); strings.Contains(out.Out, "joining") {
		o.report(violation(errNotDone, "the token of %s can still be released", h.Name))
	}
}
