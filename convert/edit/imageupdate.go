package edit

import (
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/image/imageupdate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// imageUpdates defines the flags that follow the tags of a service's images.
func (e *Edits) imageUpdates() {
	e.setDefault(scalarFlag(e, "image-updates", "", "action when an image's tag moves in its registry: off, notify or apply",
		flags.OneOf([]string{"off", "notify", "apply"}, imageupdate.Modes()),
		func(s *Spec, mode clusterpb.ImageUpdatePolicy_Mode) {
			imageUpdatesOf(s).Mode = mode
			if mode == clusterpb.ImageUpdatePolicy_MODE_UNSPECIFIED {
				s.ImageUpdates = nil
			}
		}), "off")
	e.setDefault(scalarFlag(e, "image-updates-schedule", "", `when to check for new images and apply them: a cron expression, @daily or "@every 10m"`, flags.Name,
		func(s *Spec, v string) { imageUpdatesOf(s).Schedule = v }), imageupdate.DefaultSchedule)
	e.setDefault(scalarFlag(e, "image-updates-time-zone", "", "time zone of the image update schedule", flags.Name,
		func(s *Spec, v string) { imageUpdatesOf(s).TimeZone = v }), "UTC")
	scalarFlag(e, "image-updates-min-age", "", "time from the first sighting of a new image until it may be applied", flags.Duration,
		func(s *Spec, d *durationpb.Duration) { imageUpdatesOf(s).MinAge = d })
}

func imageUpdatesOf(s *Spec) *clusterpb.ImageUpdatePolicy {
	if s.GetImageUpdates() == nil {
		s.ImageUpdates = &clusterpb.ImageUpdatePolicy{}
	}
	return s.GetImageUpdates()
}
