package flags

import (
	"errors"
	"fmt"
	"strings"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/resource"
)

// The kinds of values that control task placement.
var (
	// Constraint is KEY==VALUE or KEY!=VALUE.
	Constraint = Kind[string]{"constraint", asWritten("constraint", constraint.Parse)}
	// Spread is spread=KEY, with the key of a constraint. The value is the part after spread=.
	Spread = Kind[string]{"pref", parseSpread}
	// Taint is KEY[=VALUE]:EFFECT. Toleration is KEY[=VALUE][:EFFECT].
	Taint      = Kind[constraint.Taint]{"taint", trimErrorPrefix("taint", constraint.ParseTaint)}
	Toleration = Kind[string]{"toleration", asWritten("toleration", constraint.ParseToleration)}
	// Affinity is CONDITION[,weight=N].
	Affinity = Kind[string]{"affinity", asWritten("affinity", constraint.ParseAffinity)}
)

func parseSpread(s string) (string, error) {
	strategy, key, _ := strings.Cut(s, "=")
	if strategy != "spread" || constraint.ParseSpread(key) != nil {
		return "", errorf("must be spread=node.labels.NAME, spread=engine.labels.NAME or another key of a constraint")
	}
	return key, nil
}

// trimErrorPrefix wraps a parser whose errors start by quoting the value. It strips that prefix, because a
// flag error already quotes the value.
func trimErrorPrefix[T any](kind string, parse func(string) (T, error)) func(string) (T, error) {
	return func(s string) (T, error) {
		t, err := parse(s)
		if err != nil {
			return t, errors.New(strings.TrimPrefix(errtext.Line(err), fmt.Sprintf("%s %q: ", kind, s)))
		}
		return t, nil
	}
}

// asWritten validates a value and returns it unchanged.
func asWritten[T any](kind string, parse func(string) (T, error)) func(string) (string, error) {
	return func(s string) (string, error) {
		_, err := trimErrorPrefix(kind, parse)(s)
		return s, err
	}
}

// GenericResource returns the flag kind for KIND=AMOUNT, where KIND names a resource. As in Docker, each resource may
// be given only once.
func GenericResource() Kind[*clusterpb.GenericResource] {
	given := make(map[string]bool)
	return Kind[*clusterpb.GenericResource]{"kind=amount", func(s string) (*clusterpb.GenericResource, error) {
		r, err := trimErrorPrefix("generic resource", resource.Parse)(s)
		switch {
		case err != nil:
			return nil, err
		case given[r.GetKind()]:
			return nil, errorf("%s is specified twice", r.GetKind())
		}
		given[r.GetKind()] = true
		return r, nil
	}}
}
