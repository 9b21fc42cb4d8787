package docker

import (
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// meta returns the metadata common to all objects.
func meta(o interface {
	GetVersion() uint64
	GetCreatedAt() *timestamppb.Timestamp
	GetUpdatedAt() *timestamppb.Timestamp
},
) swarm.Meta {
	return swarm.Meta{
		Version:   swarm.Version{Index: o.GetVersion()},
		CreatedAt: o.GetCreatedAt().AsTime(),
		UpdatedAt: o.GetUpdatedAt().AsTime(),
	}
}

// word returns the name of an enum value as Docker writes it, such as "stop-first" for
// ORDER_STOP_FIRST. It returns "" for an unset value.
func word[T ~string](value fmt.Stringer, prefix string) T {
	name := strings.TrimPrefix(value.String(), prefix)
	if name == "UNSPECIFIED" {
		return ""
	}
	return T(strings.ReplaceAll(strings.ToLower(name), "_", "-"))
}

// labels returns an empty map for nil, so that the JSON is not null.
func labels(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

func duration(d *durationpb.Duration) *time.Duration {
	if d == nil {
		return nil
	}
	v := d.AsDuration()
	return &v
}

func at(t *timestamppb.Timestamp) *time.Time {
	if t == nil {
		return nil
	}
	v := t.AsTime()
	return &v
}
