// Package validity chooses the validity of CA certificates, so that a wrong clock at their creation does no harm.
package validity

import "time"

// earliest is a time before this release. A clock that shows an earlier time is wrong.
const earliest = 1767225600 // 2026-01-01

// Start returns the NotBefore of a CA certificate. No host has an earlier clock.
func Start() time.Time { return time.Unix(0, 0) }

// End returns the NotAfter of a CA certificate that is created now.
func End(now time.Time, lifetime time.Duration) time.Time {
	return time.Unix(max(now.Unix(), earliest), 0).Add(lifetime)
}
