package hold

import (
	"slices"
	"time"

	"github.com/florianl/go-nfqueue/v2"
)

const (
	// maxPerService keeps a flood for a service that does not start from filling the
	// queue of all.
	maxPerService = 256
	// maxWait is how long a packet is held. A TCP client that still waits has sent
	// another one by then.
	maxWait = time.Minute
	// wakeEvery is how often managers are told of a service while packets wait for it.
	wakeEvery = 3 * time.Second
)

// backlog decides what becomes of the packets in the queue.
type backlog struct {
	serviceOf func(packet) string
	verdict   func(id uint32, verdict int)
	// lines are by service. Under "" are packets that came while the kernel's rules
	// changed. They go with the next release: at once, they could go round without a pause.
	lines map[string]*line
}

// line is what waits for one service, oldest first.
type line struct {
	packets []waiting
	wokenAt time.Time
}

type waiting struct {
	packet
	since time.Time
}

// add holds a packet that has entered the queue, or drops it.
func (b *backlog) add(p packet, now time.Time) {
	id := b.serviceOf(p)
	if b.lines[id] == nil {
		b.lines[id] = new(line)
	}
	l := b.lines[id]
	unreadable := id == "" && !p.hasPort() // it would come back for ever
	if unreadable || len(l.packets) == maxPerService {
		b.verdict(p.id, nfqueue.NfDrop)
		return
	}
	l.packets = append(l.packets, waiting{p, now})
}

// release sends the packets through the rules again whose destination is no longer
// held, and drops those that have waited too long.
func (b *backlog) release(now time.Time) {
	for id, l := range b.lines {
		l.packets = slices.DeleteFunc(l.packets, func(w waiting) bool {
			switch {
			case id == "" || b.serviceOf(w.packet) != id:
				b.verdict(w.id, nfqueue.NfRepeat)
			case now.Sub(w.since) >= maxWait:
				b.verdict(w.id, nfqueue.NfDrop)
			default:
				return false
			}
			return true
		})
		if len(l.packets) == 0 {
			delete(b.lines, id)
		}
	}
}

// wake calls tell with the services that managers should hear of. If it declines, they
// are offered again the next time.
func (b *backlog) wake(tell func(serviceIDs []string) bool, now time.Time) {
	var due []string
	for id, l := range b.lines {
		if id != "" && now.Sub(l.wokenAt) >= wakeEvery {
			due = append(due, id)
		}
	}
	if len(due) > 0 && tell(due) {
		for _, id := range due {
			b.lines[id].wokenAt = now
		}
	}
}
