package auditlog

import (
	"time"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

// One caller may fill 1/quotaParts of a series per quotaPeriod.
const quotaParts, quotaPeriod = 8, 24 * time.Hour

// callerQuota limits how much of a series one caller can fill. A flood therefore evicts neither other callers' records
// nor the caller's own earlier records. The zero value allows everything.
type callerQuota struct {
	each  int64 // bytes
	since time.Time
	spent map[string]int64
}

// take charges size bytes to the record's caller and reports whether the caller is within its
// quota.
func (a *callerQuota) take(r *auditpb.Record, size int) bool {
	user := r.GetCall().GetUser()
	switch {
	case a.each == 0:
		return true
	case r.GetCopiedAt() != nil:
		// Charge a copied record to the node that sent it, because that node could claim to act for any user.
		user = r.GetNode()
	case user == "", user == audit.Root: // no quota: root could delete the audit files anyway
		return true
	}
	if time.Since(a.since) >= quotaPeriod {
		a.since, a.spent = time.Now(), make(map[string]int64)
	}
	a.spent[user] += int64(size)
	return a.spent[user] <= a.each
}
