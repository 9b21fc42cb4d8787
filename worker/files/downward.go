package files

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/host/diskspace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/worker/describe"
)

// completeTree writes the values of fields into a tree.
func (s *Store) completeTree(t *clusterpb.Task, fields []*clusterpb.PodField, archive []byte) ([]byte, error) {
	values, err := s.fieldValues(t, fields)
	if err != nil || len(values) == 0 {
		return archive, err
	}
	entries, err := configtree.Parse(archive)
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		if value, ok := values[e.Path]; ok && e.Type.IsRegular() {
			entries[i].Content = []byte(value)
		}
	}
	return configtree.Encode(entries)
}

// completeEnv appends the values of fields to a list of variables, in which the last entry of a name wins.
func (s *Store) completeEnv(t *clusterpb.Task, fields []*clusterpb.PodField, env []string) ([]string, error) {
	values, err := s.fieldValues(t, fields)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		env = append(env, name+"="+values[name])
	}
	return env, err
}

// fieldValues returns the values that replace the stored content of fields, by name.
func (s *Store) fieldValues(t *clusterpb.Task, fields []*clusterpb.PodField) (map[string]string, error) {
	values := make(map[string]string)
	for _, f := range fields {
		if f.GetKind() == clusterpb.PodField_KIND_LABELS || f.GetKind() == clusterpb.PodField_KIND_ANNOTATIONS {
			if t.GetMetadata() != nil {
				values[f.GetName()] = formatMetadata(t.GetMetadata(), f)
			}
			continue
		}
		amount, err := s.capacity(f.GetKind())
		if err != nil {
			return nil, err
		}
		divisor := max(f.GetDivisor(), 1)
		values[f.GetName()] = strconv.FormatInt((amount+divisor-1)/divisor, 10)
	}
	return values, nil
}

func formatMetadata(m *clusterpb.TaskMetadata, f *clusterpb.PodField) string {
	all := m.GetAnnotations()
	if f.GetKind() == clusterpb.PodField_KIND_LABELS {
		all = m.GetLabels()
	}
	if f.GetKey() != "" {
		return all[f.GetKey()]
	}
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, key+"="+strconv.Quote(all[key]))
	}
	return strings.Join(lines, "\n")
}

// capacity returns how much of a resource the node has.
func (s *Store) capacity(kind clusterpb.PodField_Kind) (int64, error) {
	if kind == clusterpb.PodField_KIND_NODE_STORAGE {
		usage, err := diskspace.Measure(cmp.Or(s.StateDir, "/"))
		return usage.Size, err
	}
	node, err := describe.Node(describe.Given{})
	if kind == clusterpb.PodField_KIND_NODE_CPU {
		return node.GetResources().GetNanoCpus(), err
	}
	return node.GetResources().GetMemoryBytes(), err
}
