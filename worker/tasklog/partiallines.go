package tasklog

import "time"

// partialLineTimeout is how long a partial line waits for its newline. Progress bars and prompts never
// terminate their lines.
const partialLineTimeout = time.Second

// partialLines tracks the pipes that have a buffered partial line. It records when each line started
// waiting, and when to check the pipes next. The zero value is empty.
type partialLines struct {
	since     map[*pipe]time.Time
	nextCheck time.Time
}

// update records whether a pipe has a partial line after a read.
func (u *partialLines) update(p *pipe, now time.Time) {
	if len(p.rest) == 0 {
		u.remove(p)
		return
	}
	if u.since == nil {
		u.since = make(map[*pipe]time.Time)
	}
	if _, known := u.since[p]; known {
		return
	}
	if len(u.since) == 0 {
		u.nextCheck = now.Add(partialLineTimeout)
	}
	u.since[p] = now
}

func (u *partialLines) remove(p *pipe) { delete(u.since, p) }

// due removes and returns the pipes whose partial line has waited for partialLineTimeout.
func (u *partialLines) due(now time.Time) (pipes []*pipe) {
	if len(u.since) == 0 || now.Before(u.nextCheck) {
		return nil
	}
	u.nextCheck = now.Add(partialLineTimeout)
	for p, since := range u.since {
		at := since.Add(partialLineTimeout)
		switch {
		case !at.After(now):
			pipes = append(pipes, p)
			delete(u.since, p)
		case at.Before(u.nextCheck):
			u.nextCheck = at
		}
	}
	return pipes
}

// wait returns the time until the next pipe is due, as an epoll timeout in milliseconds. It returns
// -1 if there are none.
func (u *partialLines) wait(now time.Time) int {
	if len(u.since) == 0 {
		return -1
	}
	return int(max(0, u.nextCheck.Sub(now)).Milliseconds()) + 1
}

// writeUnfinished stores overdue partial lines as pieces.
func (l *logger) writeUnfinished(now time.Time) {
	for _, p := range l.partialLines.due(now) {
		l.write(p, p.finish(l.out[:0], now))
	}
}
