package runconfig

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// maxSubstituted limits the total size of the values that replace a container's $(NAME) references, in bytes. Entries
// that refer to each other can grow exponentially.
const maxSubstituted = 16 * text.MaxWord

// WithVariables returns the task with the entries of its environment files inserted before the container's own
// variables. If the container enables expansion, the $(NAME) references in its variables, command and arguments are
// expanded. The result may contain secrets, so it must not be stored or reported. WithVariables does not modify t.
func WithVariables(t *clusterpb.Task, fromFiles []string) (*clusterpb.Task, error) {
	if len(fromFiles) == 0 && !pod.Main(t.GetSpec()).GetExpand() {
		return t, nil
	}
	t = proto.CloneOf(t)
	c := pod.Main(t.GetSpec())
	c.Env = slices.Concat(fromFiles, c.GetEnv())
	if !c.GetExpand() {
		return t, nil
	}
	v := variables{values: make(map[string]string)}
	for i, entry := range c.GetEnv() {
		name, value, _ := strings.Cut(entry, "=")
		if i >= len(fromFiles) {
			value = v.expand(value)
		}
		c.Env[i], v.values[name] = name+"="+value, value
	}
	for _, words := range [][]string{c.GetCommand(), c.GetArgs()} {
		for i, word := range words {
			words[i] = v.expand(word)
		}
	}
	if v.substituted > maxSubstituted {
		return nil, fmt.Errorf("the $(NAME) references of the container expand to more than %d bytes: %w", maxSubstituted, errdefs.ErrInvalidArgument)
	}
	return t, nil
}

// variables holds the values for $(NAME) references.
type variables struct {
	values      map[string]string
	substituted int
}

// expand replaces $(NAME) by the variable's value and $$ by $. As in Kubernetes, references to unknown variables stay
// unchanged, every other $ is literal, and a substituted value is not expanded again. The result is incomplete if
// maxSubstituted is exceeded.
func (v *variables) expand(s string) string {
	var out strings.Builder
	for v.substituted <= maxSubstituted {
		before, after, found := strings.Cut(s, "$")
		out.WriteString(before)
		if !found {
			break
		}
		name, rest, closed := "", "", false
		if strings.HasPrefix(after, "(") {
			name, rest, closed = strings.Cut(after[1:], ")")
		}
		switch value, known := v.values[name]; {
		case !closed:
			out.WriteByte('$')
			s = strings.TrimPrefix(after, "$")
		case known:
			out.WriteString(value)
			s, v.substituted = rest, v.substituted+len(value)
		default:
			out.WriteString("$(" + name + ")")
			s = rest
		}
	}
	return out.String()
}
