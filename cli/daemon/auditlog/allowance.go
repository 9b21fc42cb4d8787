package auditlog

import (
	"time"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

// One caller may fill one part in allowanceParts of a series in an allowancePeriod.
const allowanceParts, allowancePeriod = 8, 24 * time.Hour

// allowance keeps one caller from pushing the records of others, and its own earlier ones,
// out of a series. Its zero value allows everything.
type allowance struct {
	each  int64 // bytes
	since time.Time
	spent map[string]int64
}

// take reports whether a record of so many bytes is within the allowance of its caller.
func (a *allowance) take(r *auditpb.Record, size int) bool {
	who := r.GetCall().GetUser()
	switch {
	case a.each == 0:
		return true
	case r.GetCopiedAt() != nil:
		who = r.GetNode() // which could name any user
	case who == "", who == audit.Root: // who could as well remove the files
		return true
	}
	if time.Since(a.since) >= allowancePeriod {
		a.since, a.spent = time.Now(), make(map[string]int64)
	}
	a.spent[who] += int64(size)
	return a.spent[who] <= a.each
}
