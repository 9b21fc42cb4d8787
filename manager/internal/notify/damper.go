package notify

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// startHold is how long a finding must be present to start, and how long a higher severity must last.
	startHold = 2 * time.Second
	// partHold is how long a finding must not have gained a part before its new parts are sent, in one notification.
	partHold = 20 * time.Second
	// A finding must be absent for minEndHold to end. Each time it starts again within flapWindow, that time grows by
	// holdFactor, up to maxEndHold.
	minEndHold = 4 * time.Second
	maxEndHold = 15 * time.Minute
	holdFactor = 4
	flapWindow = 30 * time.Minute
)

// damper turns samples of the list of findings into starts and ends. Its keys are Notification.finding_id.
type damper map[string]*history

type history struct {
	finding *clusterpb.Finding
	// raisedAt is when the severity last rose, or the finding was last silenced.
	raisedAt time.Time
	// grownAt is when the finding last gained a part.
	grownAt time.Time
	// present is the last sample, which has been the same since changedAt. active is its damped value.
	present, active bool
	changedAt       time.Time
	endHold         time.Duration
	unknownAt       time.Time // when the finding was last absent without having ended
}

func (d damper) observe(findings []*clusterpb.Finding, unknown func(*clusterpb.Finding) bool, now time.Time) {
	present := make(map[string]bool, len(findings))
	for _, f := range findings {
		sum := sha256.Sum256([]byte(finding.ID(f)))
		id := hex.EncodeToString(sum[:8])
		present[id] = true
		if d[id] == nil {
			d[id] = new(history)
		}
		if f.GetSeverity() > d[id].finding.GetSeverity() || f.GetSilence() != nil {
			d[id].raisedAt = now
		}
		if finding.HasNewPart(f, d[id].finding) {
			d[id].grownAt = now
		}
		d[id].finding = f
	}
	for id, h := range d {
		if h.present != present[id] {
			h.present, h.changedAt = present[id], now
		}
		switch unchanged := now.Sub(h.changedAt); {
		case h.present && !h.active && unchanged >= startHold:
			h.active = true
			h.endHold = min(max(h.endHold*holdFactor, minEndHold), maxEndHold)
		case !h.present && unchanged >= flapWindow:
			delete(d, id)
		case !h.present && h.active && unknown(h.finding):
			h.unknownAt = now
		case !h.present && h.active && unchanged >= h.endHold:
			h.active = false
		}
	}
}

// ended reports whether a finding has ended, and when.
func (d damper) ended(id string, now time.Time) (time.Time, bool) {
	h, ok := d[id]
	if !ok {
		return now, true
	}
	return slices.MaxFunc([]time.Time{h.changedAt, h.unknownAt}, time.Time.Compare), !h.present && now.Sub(h.changedAt) >= max(h.endHold, minEndHold)
}
