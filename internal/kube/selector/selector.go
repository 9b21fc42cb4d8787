// Package selector matches labels against selectors, with the semantics of Kubernetes' label selectors.
package selector

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Limits of one selector.
const (
	maxRequirements = 128
	maxValues       = 1000
)

// Requirement converts an expression of a label or node selector. No labels meet an unknown operator.
func Requirement(key, operator string, values ...string) *clusterpb.Requirement {
	op, known := map[string]clusterpb.Requirement_Operator{
		"In": clusterpb.Requirement_OPERATOR_IN, "NotIn": clusterpb.Requirement_OPERATOR_NOT_IN,
		"Exists": clusterpb.Requirement_OPERATOR_EXISTS, "DoesNotExist": clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST,
		"Gt": clusterpb.Requirement_OPERATOR_GREATER, "Lt": clusterpb.Requirement_OPERATOR_LESS,
	}[operator]
	if !known {
		values = nil
	}
	return &clusterpb.Requirement{Key: key, Operator: op, Values: values}
}

// Matches reports whether the labels meet all requirements. An empty or nil selector matches all labels.
func Matches(s *clusterpb.Selector, labels map[string]string) bool {
	return MatchesFunc(s, func(key string) (string, bool) {
		value, ok := labels[key]
		return value, ok
	})
}

// MatchesFunc is like Matches, for labels that are computed on demand.
func MatchesFunc(s *clusterpb.Selector, label func(key string) (value string, ok bool)) bool {
	for _, r := range s.GetRequirements() {
		if value, ok := label(r.GetKey()); !meets(r, value, ok) {
			return false
		}
	}
	return true
}

func meets(r *clusterpb.Requirement, value string, exists bool) bool {
	switch r.GetOperator() {
	case clusterpb.Requirement_OPERATOR_UNSPECIFIED, clusterpb.Requirement_OPERATOR_IN:
		return exists && slices.Contains(r.GetValues(), value)
	case clusterpb.Requirement_OPERATOR_NOT_IN:
		return !exists || !slices.Contains(r.GetValues(), value)
	case clusterpb.Requirement_OPERATOR_EXISTS:
		return exists
	case clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST:
		return !exists
	case clusterpb.Requirement_OPERATOR_GREATER, clusterpb.Requirement_OPERATOR_LESS:
		have, err := strconv.ParseInt(value, 10, 64)
		limit, ok := operand(r)
		return exists && err == nil && ok && have != limit && (have > limit) == (r.GetOperator() == clusterpb.Requirement_OPERATOR_GREATER)
	}
	return false
}

// operand returns a requirement's value as an integer, provided that the requirement has exactly one value.
func operand(r *clusterpb.Requirement) (int64, bool) {
	if len(r.GetValues()) != 1 {
		return 0, false
	}
	n, err := strconv.ParseInt(r.GetValues()[0], 10, 64)
	return n, err == nil
}

// Text formats a selector in kubectl's syntax, such as "app=web,tier notin (a,b),!canary".
func Text(s *clusterpb.Selector) string {
	var parts []string
	for _, r := range s.GetRequirements() {
		format := "%s in (%s)"
		switch r.GetOperator() {
		case clusterpb.Requirement_OPERATOR_UNSPECIFIED, clusterpb.Requirement_OPERATOR_IN:
			if len(r.GetValues()) == 1 {
				format = "%s=%s"
			}
		case clusterpb.Requirement_OPERATOR_NOT_IN:
			format = "%s notin (%s)"
		case clusterpb.Requirement_OPERATOR_EXISTS:
			format = "%s%s"
		case clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST:
			format = "!%s%s"
		case clusterpb.Requirement_OPERATOR_GREATER:
			format = "%s>%s"
		case clusterpb.Requirement_OPERATOR_LESS:
			format = "%s<%s"
		}
		parts = append(parts, fmt.Sprintf(format, r.GetKey(), strings.Join(r.GetValues(), ",")))
	}
	return strings.Join(parts, ",")
}

// Validate returns InvalidArgument if a requirement has no key, or has values that do not fit its operator.
func Validate(s *clusterpb.Selector) error {
	if n := len(s.GetRequirements()); n > maxRequirements {
		return fmt.Errorf("selector with %d requirements: at most %d are allowed: %w", n, maxRequirements, errdefs.ErrInvalidArgument)
	}
	for _, r := range s.GetRequirements() {
		if remedy := check(r); remedy != "" {
			return fmt.Errorf("selector requirement %s: %s: %w", text.Quote(r.GetKey()), remedy, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// check returns the remedy for an invalid requirement, or "".
func check(r *clusterpb.Requirement) string {
	if r.GetKey() == "" {
		return "specify a label key"
	}
	switch n := len(r.GetValues()); r.GetOperator() {
	case clusterpb.Requirement_OPERATOR_UNSPECIFIED, clusterpb.Requirement_OPERATOR_IN, clusterpb.Requirement_OPERATOR_NOT_IN:
		if n == 0 || n > maxValues {
			return fmt.Sprintf("use 1 to %d values", maxValues)
		}
	case clusterpb.Requirement_OPERATOR_EXISTS, clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST:
		if n > 0 {
			return "a test for existence takes no values"
		}
	case clusterpb.Requirement_OPERATOR_GREATER, clusterpb.Requirement_OPERATOR_LESS:
		if _, ok := operand(r); !ok {
			return "a comparison takes exactly one integer"
		}
	default:
		return "use a known operator"
	}
	return ""
}
