package schedules

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

var silenceActions = []action{
	{"silence a subject", 3, always, (*operator).silenceSubject},
	{"remove the silences", 2, always, (*operator).removeSilences},
}

// silenceSubject silences a service or a host for good, or for so long that the silence expires during later steps.
func (o *operator) silenceSubject() {
	subjects := []string{"web", "db"}
	for _, h := range o.hosts().where(func(h *host) bool { return h.isOnline() || h.isAway() }) {
		subjects = append(subjects, h.Name)
	}
	subject := pick(o.rand, subjects)
	o.must("findings silence all %s --reason planned %s", subject, pick(o.rand, []string{"", "--for 3m", "--for 20m"}))
	o.awaitNoFinding(func(f *clusterpb.Finding) bool { return f.GetSubject().GetName() == subject && f.GetSilence() == nil })
}

func (o *operator) removeSilences() {
	for id := range strings.FieldsSeq(o.muster("findings silences -q").Out) {
		o.muster("findings unsilence %s", id) // it may have just expired
	}
	o.awaitNoFinding(func(f *clusterpb.Finding) bool { return f.GetSilence() != nil })
}

func (o *operator) awaitNoFinding(isWrong func(*clusterpb.Finding) bool) {
	o.await(func() error {
		list, err := o.listFindings()
		if i := slices.IndexFunc(list, isWrong); i >= 0 {
			return violation(errNotDone, "the silence of %s is %v", list[i:i+1], list[i].GetSilence())
		}
		return err
	})
}
