package hold

import (
	"slices"
	"time"

	"github.com/florianl/go-nfqueue/v2"
)

const (
	// maxPerService limits the packets held for one service. Otherwise a flood to a service that never
	// starts would fill the shared queue.
	maxPerService = 256
	// maxWait is how long a packet is held. A TCP client that is still waiting has retransmitted by
	// then.
	maxWait = time.Minute
	// wakeInterval is the interval between wake requests to the managers while packets wait for a
	// service.
	wakeInterval = 3 * time.Second
)

// backlog decides the verdicts for the queued packets.
type backlog struct {
	serviceOf func(packet) string
	verdict   func(id uint32, verdict int)
	// lines is keyed by service ID. The key "" holds packets that arrived while the kernel's rules
	// were changing. They are reinjected at the next release, because immediate reinjection could
	// cause a busy loop.
	lines map[string]*serviceQueue
}

// serviceQueue holds the packets waiting for one service, oldest first.
type serviceQueue struct {
	packets []heldPacket
	wokenAt time.Time
}

type heldPacket struct {
	packet
	since time.Time
}

// add holds a packet that has entered the queue, or drops it.
func (b *backlog) add(p packet, now time.Time) {
	id := b.serviceOf(p)
	if b.lines[id] == nil {
		b.lines[id] = new(serviceQueue)
	}
	l := b.lines[id]
	// Drop a packet that has neither a service nor a port. If reinjected, it would return to the queue forever.
	unreadable := id == "" && !p.hasPort()
	if unreadable || len(l.packets) == maxPerService {
		b.verdict(p.id, nfqueue.NfDrop)
		return
	}
	l.packets = append(l.packets, heldPacket{p, now})
}

// release reinjects the packets whose destination is no longer held, and drops the packets that
// have waited too long.
func (b *backlog) release(now time.Time) {
	for id, l := range b.lines {
		l.packets = slices.DeleteFunc(l.packets, func(w heldPacket) bool {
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

// wake calls request with the services that are due for a wake request. If request returns false, the next
// call of wake passes those services again.
func (b *backlog) wake(request func(serviceIDs []string) bool, now time.Time) {
	var due []string
	for id, l := range b.lines {
		if id != "" && now.Sub(l.wokenAt) >= wakeInterval {
			due = append(due, id)
		}
	}
	if len(due) > 0 && request(due) {
		for _, id := range due {
			b.lines[id].wokenAt = now
		}
	}
}
