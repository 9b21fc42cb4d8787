package compose

import (
	"fmt"
	"maps"
	"reflect"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// mapping is a YAML mapping in an exported file. Keys with zero values are omitted.
type mapping map[string]any

// explicit is a value that is written even if it is zero.
type explicit struct{ value any }

// cut moves keys into a new mapping.
func (m mapping) cut(keys ...string) mapping {
	out := make(mapping)
	for _, key := range keys {
		out[key] = m[key]
		delete(m, key)
	}
	return out
}

// plain converts v to the types that model.Marshal accepts, and reports whether it should be
// written.
func plain(v any) (out any, written bool) {
	switch v := v.(type) {
	case nil:
		return nil, false
	case explicit:
		out, _ = plain(v.value)
		return out, true
	case mapping:
		entries := make(map[string]any)
		for key, entry := range v {
			if converted, ok := plain(entry); ok {
				entries[key] = converted
			}
		}
		return entries, len(entries) > 0
	case map[string]string:
		entries := make(map[string]any)
		for key, s := range v {
			entries[key] = s
		}
		return entries, len(v) > 0
	case []string:
		return each(v, func(s string) any { return s }), len(v) > 0
	case []any:
		items := make([]any, len(v))
		for i, item := range v {
			items[i], _ = plain(item)
		}
		return items, len(v) > 0
	case *durationpb.Duration:
		return v.AsDuration().String(), v != nil
	case protoreflect.Enum:
		return plain(enumWord(v.Descriptor(), v.Number()))
	}
	return v, !reflect.ValueOf(v).IsZero()
}

// each converts the items of a list.
func each[T, U any](list []T, convert func(T) U) (items []any) {
	for _, item := range list {
		items = append(items, convert(item))
	}
	return items
}

// valueIf returns v if condition is true, and otherwise nil, which is omitted from the file.
func valueIf(condition bool, v any) any {
	if condition {
		return explicit{v}
	}
	return nil
}

// userLabels returns the labels, except those that a deploy adds.
func userLabels(labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	delete(labels, stack.Label)
	delete(labels, imageLabel)
	return labels
}

// size formats bytes in the largest unit that represents it exactly.
func size(bytes int64) any {
	for i, unit := range "gmk" {
		if factor := int64(1) << (30 - 10*i); bytes > 0 && bytes%factor == 0 {
			return fmt.Sprintf("%d%c", bytes/factor, unit)
		}
	}
	return valueIf(bytes != 0, strconv.FormatInt(bytes, 10))
}

func cores(r *clusterpb.Resources) float64 { return float64(r.GetNanoCpus()) / 1e9 }
