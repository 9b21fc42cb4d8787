package plan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/fields"
)

// reconcile returns the desired state of an object. Its arguments are the last declaration (base), the current object
// (live) and the new declaration (want). A manual change that matches the new declaration is not drift.
func reconcile[M proto.Message](p *planner, o *controlpb.PlannedObject, base, live, want M) M {
	merged := fields.Merge(base, live, want)
	o.Drift = fields.Diff(merged, want)
	if len(o.GetDrift()) > 0 && p.request.GetOnDrift() == controlpb.OnDrift_ON_DRIFT_KEEP {
		return merged
	}
	return proto.CloneOf(want)
}

// checkDrift rejects drift unless the request specifies how to handle it.
func (p *planner) checkDrift() error {
	if on := p.request.GetOnDrift(); on == controlpb.OnDrift_ON_DRIFT_KEEP || on == controlpb.OnDrift_ON_DRIFT_OVERWRITE {
		return nil
	}
	var drifted []string
	for _, k := range slices.SortedFunc(maps.Keys(p.objects), key.compare) {
		if drift := p.objects[k].GetDrift(); len(drift) > 0 {
			drifted = append(drifted, fmt.Sprintf("%s (%s)", k, fieldNames(drift)))
		}
	}
	if len(drifted) == 0 {
		return nil
	}
	return fmt.Errorf("stack %s was changed manually: %s: use --on-drift overwrite to undo that, or --on-drift keep: %w",
		p.request.GetStack(), text.List(drifted, maxListed), errdefs.ErrFailedPrecondition)
}

func fieldNames(changes []*controlpb.FieldChange) string {
	var names []string
	for _, c := range changes {
		names = append(names, c.GetField())
	}
	return text.List(names, maxListed)
}

// maxListed is the maximum number of objects or fields that an error lists.
const maxListed = 3
