package dispatcher

import "time"

// These constants set the rate limit for one node's writes. The limit covers node updates and the status
// details of a task whose state is unchanged. Healthy nodes send few of either. Task state changes are
// exempt. The limit exists because each write goes to the disks of all managers.
const (
	// writeBurst is the burst size, in writes.
	writeBurst = 20
	// writeInterval is the time to regain one write.
	writeInterval = 500 * time.Millisecond
	// bytesPerWrite is the number of bytes that count as one additional write.
	bytesPerWrite = 64 << 10
)

// writeLimiter is a token bucket that limits the writes of one node. A large write may overdraw the
// bucket, which delays the next write accordingly.
type writeLimiter struct {
	// full is the time at which the bucket is full again. Each write advances it.
	full time.Time
}

// wait returns how long the next write must wait, or 0.
func (a *writeLimiter) wait(now time.Time) time.Duration {
	if next := a.full.Add(-(writeBurst - 1) * writeInterval); next.After(now) {
		return next.Sub(now)
	}
	return 0
}

// spend records a write of the given size.
func (a *writeLimiter) spend(now time.Time, bytes int) {
	if a.full.Before(now) {
		a.full = now
	}
	a.full = a.full.Add(writeInterval + writeInterval*time.Duration(bytes)/bytesPerWrite)
}
