package constraint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Taint effects. NoSchedule blocks new tasks. NoExecute also evicts existing tasks.
const (
	NoSchedule = "no-schedule"
	NoExecute  = "no-execute"
)

const (
	taintForm      = "use KEY[=VALUE]:no-schedule or KEY[=VALUE]:no-execute" + wordsForm
	tolerationForm = "use KEY[=VALUE][:no-schedule|:no-execute], or * for every taint" + wordsForm
	wordsForm      = "; KEY and VALUE have at most 128 letters, digits and - _ . /"
	// anyKey is the toleration key that matches every taint.
	anyKey = "*"
)

// maxKey is the maximum length of a taint key, the same as for a node label.
const maxKey = 128

var taintValue = lazyregexp.New(`^[A-Za-z0-9._/-]{0,128}$`)

// Taint marks a node so that only tasks that tolerate it are scheduled there.
type Taint struct {
	// Key is unique on a node. Value may be empty.
	Key, Value string
	// Effect is NoSchedule or NoExecute.
	Effect string
}

// String returns the taint as it is written: KEY[=VALUE]:EFFECT.
func (t Taint) String() string { return pair(t.Key, t.Value) + ":" + t.Effect }

// Toleration allows tasks on nodes with matching taints.
type Toleration struct {
	// Key is the taint's key, or * for any.
	Key string
	// Value and Effect must match the taint's. An empty field matches anything.
	Value, Effect string
}

// String returns the toleration as it is written: KEY[=VALUE][:EFFECT].
func (t Toleration) String() string {
	if t.Effect == "" {
		return pair(t.Key, t.Value)
	}
	return pair(t.Key, t.Value) + ":" + t.Effect
}

func pair(key, value string) string {
	if value == "" {
		return key
	}
	return key + "=" + value
}

// ParseTaint reads KEY[=VALUE]:EFFECT. An error is errdefs.ErrInvalidArgument.
func ParseTaint(s string) (Taint, error) {
	key, value, effect := cut(s)
	if !isKey(key) || !taintValue.MatchString(value) || effect != NoSchedule && effect != NoExecute {
		return Taint{}, fmt.Errorf("taint %q: %s: %w", s, taintForm, errdefs.ErrInvalidArgument)
	}
	return Taint{Key: key, Value: value, Effect: effect}, nil
}

// ParseToleration reads KEY[=VALUE][:EFFECT], or *. An error is
// errdefs.ErrInvalidArgument.
func ParseToleration(s string) (Toleration, error) {
	key, value, effect := cut(s)
	known := effect == NoSchedule || effect == NoExecute || effect == "" && !strings.HasSuffix(s, ":")
	if !isKey(key) && (key != anyKey || value != "") || !taintValue.MatchString(value) || !known {
		return Toleration{}, fmt.Errorf("toleration %q: %s: %w", s, tolerationForm, errdefs.ErrInvalidArgument)
	}
	return Toleration{Key: key, Value: value, Effect: effect}, nil
}

func isKey(s string) bool { return len(s) <= maxKey && labelName.MatchString(s) }

func cut(s string) (key, value, effect string) {
	s, effect, _ = strings.Cut(s, ":")
	key, value, _ = strings.Cut(s, "=")
	return key, value, effect
}

// tolerates reports whether t matches the taint.
func (t Toleration) tolerates(taint Taint) bool {
	return (t.Key == anyKey || t.Key == taint.Key) &&
		(t.Value == "" || t.Value == taint.Value) &&
		(t.Effect == "" || t.Effect == taint.Effect)
}

// Taints returns the taints of a node. They were checked when they were written.
func Taints(n *clusterpb.Node) (list []Taint) {
	for _, s := range n.GetSpec().GetTaints() {
		if t, err := ParseTaint(s); err == nil {
			list = append(list, t)
		}
	}
	return list
}

// Tolerations returns a service's tolerations. They were validated when they were written.
func Tolerations(p *clusterpb.Placement) (list []Toleration) {
	for _, s := range p.GetTolerations() {
		if t, err := ParseToleration(s); err == nil {
			list = append(list, t)
		}
	}
	return list
}

// Repelling returns the taints that none of the tolerations matches.
func Repelling(taints []Taint, tolerated []Toleration) (list []Taint) {
	for _, taint := range taints {
		if !slices.ContainsFunc(tolerated, func(t Toleration) bool { return t.tolerates(taint) }) {
			list = append(list, taint)
		}
	}
	return list
}

// Expelling is like Repelling, but returns the taints that evict a task that is already on the node.
func Expelling(taints []Taint, tolerated []Toleration) []Taint {
	return slices.DeleteFunc(Repelling(taints, tolerated), func(t Taint) bool { return t.Effect != NoExecute })
}
