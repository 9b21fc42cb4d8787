package autoscale

import (
	"fmt"

	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// alarmRounds is for how many rounds in a row a condition must hold to be reported: a
// replica needs two for its first CPU sample.
const alarmRounds = 3

// condition is whether the autoscaler can follow a service's load.
type condition int

const (
	following  condition = iota
	unmeasured           // a target has no value
	limited              // the load calls for more than the maximum
)

// action is that of the event which says that the condition has begun.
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

// alarm tells which changes of a condition have lasted long enough to be reported.
type alarm struct {
	reported, last condition
	rounds         int // for which last has held
}

// observe takes the condition of one round, and returns whether to report it now.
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
