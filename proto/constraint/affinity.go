package constraint

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
)

const (
	// keyService is the affinity key that selects nodes by the services that run on them.
	keyService = "service"
	weightKey  = ",weight="
	// requiredKey replaces the weight in a required affinity. topologyKey may follow it.
	requiredKey, topologyKey = ",required", ",topology="
	// maxWeight is the largest affinity weight. It exceeds the maximum replica count, so a larger weight would
	// change nothing.
	maxWeight = 100_000
)

// Affinity is a condition on nodes. It is a preference, unless Topology is set.
type Affinity struct {
	// Constraint is the preferred node condition, unless Service is set.
	Constraint
	// Weight is the strength of the preference: a matching node may run this many more of the service's tasks than
	// other nodes and still be preferred. Weight is at least 1 for a preference, and 0 for a requirement.
	Weight int
	// Topology is set if the affinity is required. It is a constraint key, by default node.id. Nodes with the same value
	// count as one place.
	Topology string
}

// ParseAffinity parses CONSTRAINT[,weight=N]. In addition to node constraints it accepts service==NAME and
// service!=NAME. The first form prefers nodes that run a task of the named service, and the second form prefers the
// other nodes. With ,required[,topology=KEY] in place of the weight, these two forms are requirements. Errors are
// errdefs.ErrInvalidArgument.
func ParseAffinity(s string) (Affinity, error) {
	if strings.Contains(s, requiredKey) {
		return parseRequired(s)
	}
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

func parseRequired(s string) (Affinity, error) {
	condition, rest, _ := strings.Cut(s, requiredKey)
	key, value, not, _ := split(condition)
	topology, ok := strings.CutPrefix(cmp.Or(rest, topologyKey+"node.id"), topologyKey)
	if key != keyService || !labelName.MatchString(value) || !ok || CheckKey(topology) != nil {
		return Affinity{}, fmt.Errorf("affinity %q: use service==NAME,required or service!=NAME,required, without a weight and optionally with "+
			",topology=node.labels.NAME; to require a property of the node, use a constraint: %w", s, errdefs.ErrInvalidArgument)
	}
	return Affinity{Constraint: Constraint{Key: key, Not: not, Value: value}, Topology: topology}, nil
}

// RequiredAffinities parses the required affinities in a list. It skips preferences and invalid entries.
func RequiredAffinities(affinities []string) (required []Affinity) {
	for _, s := range affinities {
		if !strings.Contains(s, requiredKey) {
			continue
		}
		if a, err := parseRequired(s); err == nil {
			required = append(required, a)
		}
	}
	return required
}

// Service returns the name of the service that the affinity refers to, or "" if the affinity is a node
// constraint.
func (a Affinity) Service() string {
	if a.Key == keyService {
		return a.Value
	}
	return ""
}

// Condition returns an affinity's text without its weight or requirement.
func Condition(affinity string) string {
	condition, _, _ := strings.Cut(affinity, weightKey)
	condition, _, _ = strings.Cut(condition, requiredKey)
	return condition
}
