package constraint

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
)

const (
	// keyService is the affinity key that selects nodes by the services that run on them.
	keyService = "service"
	weightKey  = ",weight="
	// maxWeight is the largest affinity weight. It exceeds the maximum replica count, so a larger weight would
	// change nothing.
	maxWeight = 100_000
)

// Affinity is a placement preference: a condition on nodes that is not mandatory.
type Affinity struct {
	// Constraint is the preferred node condition, unless Service is set.
	Constraint
	// Weight is the strength of the preference: a matching node may run this many more of the service's tasks than
	// other nodes and still be preferred. Weight is at least 1.
	Weight int
}

// ParseAffinity parses CONSTRAINT[,weight=N]. In addition to node constraints it accepts service==NAME and
// service!=NAME. The first form prefers nodes that run a task of the named service, and the second form prefers the
// other nodes. Errors are errdefs.ErrInvalidArgument.
func ParseAffinity(s string) (Affinity, error) {
	condition, weight, weighed := strings.Cut(s, weightKey)
	a := Affinity{Weight: 1}
	if weighed {
		n, err := strconv.Atoi(weight)
		if err != nil || n < 1 || n > maxWeight {
			return Affinity{}, fmt.Errorf("affinity %q: use a weight from 1 to %d: %w", s, maxWeight, errdefs.ErrInvalidArgument)
		}
		a.Weight = n
	}
	key, value, not, ok := split(condition)
	if ok && key == keyService && labelName.MatchString(value) {
		a.Constraint = Constraint{Key: key, Not: not, Value: value}
		return a, nil
	}
	var err error
	if a.Constraint, err = Parse(condition); err != nil {
		return Affinity{}, fmt.Errorf("affinity %q: use service==NAME or a constraint, optionally followed by ,weight=N: %w", s, err)
	}
	return a, nil
}

// Service returns the name of the service that the affinity refers to, or "" if the affinity is a node
// constraint.
func (a Affinity) Service() string {
	if a.Key == keyService {
		return a.Value
	}
	return ""
}

// Condition returns an affinity's text without its weight.
func Condition(affinity string) string {
	condition, _, _ := strings.Cut(affinity, weightKey)
	return condition
}
