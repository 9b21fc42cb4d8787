package authz

import (
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/event"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// canReadSeries decides by the subject's last known labels, because the subject may have been removed.
func (f filter) canReadSeries(series *samplespb.Series) bool {
	switch s := series.GetSubject(); {
	case s.GetKind() == samples.Disk:
		return true // like the node
	case s.GetKind() == samples.Volume:
		return f.canRead(access.Object{Kind: event.Volume, Name: s.GetName(), Labels: s.GetLabels()})
	case s.GetBalancer():
		return f.canRead(access.Stack(s.GetStack()))
	default:
		return f.canRead(access.Object{Kind: event.Service, Name: s.GetName(), Labels: s.GetLabels()})
	}
}
