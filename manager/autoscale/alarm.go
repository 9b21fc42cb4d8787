package autoscale

import (
	"fmt"

	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// alarmRounds is the number of consecutive rounds that a condition must last before it is reported.
// A replica needs two rounds for its first CPU sample.
const alarmRounds = 3

// condition describes whether the autoscaler can follow a service's load.
type condition int

const (
	following  condition = iota
	unmeasured           // a target has no value
	limited              // the load requires more than the maximum
)

// action returns the event action that is recorded when the condition starts.
func (c condition) action() string {
	return "autoscale: " + [...]string{following: "recovered", unmeasured: "unmeasured", limited: "limited"}[c]
}

func conditionOf(svc *clusterpb.Service, measured []*autoscalepb.Measurement) (c condition, reason string) {
	current, most := spec.Replicas(svc.GetSpec()), autoscale.Policy(svc).GetMax()
	for _, m := range measured {
		switch {
		case m.GetErr() != "" && (current > 0 || m.GetName() == autoscale.Metric):
			return unmeasured, explain(m)
		case current == most && m.GetReplicas() > most:
			c, reason = limited, fmt.Sprintf("%s; the maximum is %d", explain(m), most)
		}
	}
	return c, reason
}

// alarm debounces condition changes, so that only lasting changes are reported.
type alarm struct {
	reported, last condition
	rounds         int // number of consecutive rounds with the latest condition
}

// observe records the condition of one round and returns whether to report it now.
func (a *alarm) observe(c condition) bool {
	if c != a.last {
		a.last, a.rounds = c, 0
	}
	if a.rounds++; a.rounds < alarmRounds || c == a.reported {
		return false
	}
	a.reported = c
	return true
}
