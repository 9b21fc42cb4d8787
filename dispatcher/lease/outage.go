package lease

import "time"

// Outage is the time without a working leader that counts as an outage. During an outage, a node may stop without being
// able to announce its stop. A stopping daemon waits longer than Outage for an election.
const Outage = 3 * time.Second

// Excuse records that an outage ends now. A node that stays silent may have been stopped on purpose during the outage,
// so [Table.Postpone] treats its silence as an announced stop.
func (l *Table) Excuse(now time.Time) {
	for id, n := range l.nodes {
		if n.left.IsZero() && id != l.leader.id {
			n.excused = now
		}
	}
}

// Postpone handles the nodes that [Table.Excuse] has marked. If the lease of such a node has expired, Postpone treats
// the node as if it had announced a stop at the end of the outage, unless the outage ended more than [GoodbyeGrace]
// ago. It returns these nodes, each with the start of its grace period.
func (l *Table) Postpone(now time.Time) map[string]time.Time {
	stopped := make(map[string]time.Time)
	for id, n := range l.nodes {
		if !n.excused.IsZero() && !n.until.After(now) && n.excused.Add(GoodbyeGrace).After(now) {
			stopped[id] = n.excused
			l.Goodbye(id, n.excused)
			n.connected, n.announced = false, false
		}
	}
	return stopped
}
