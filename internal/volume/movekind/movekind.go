// Package movekind derives the kind of a move from its stored fields, and has the rules of each kind.
package movekind

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// Kind is the reason for a move, which determines its phases.
type Kind int

const (
	// Move is "volume move". It is also the kind of a nil move.
	Move Kind = iota
	// Manual is "volume failover".
	Manual
	// Leased is "volume failover" from a source whose lease may be running.
	Leased
	// Loss is the automatic failover from a source that is down.
	Loss
	// Fault is the automatic failover from a connected source.
	Fault
	// Drain is the planned failover for a drain.
	Drain
	// Shutdown is the planned failover for a host's shutdown.
	Shutdown
)

// Rules are the properties of a kind.
type Rules struct {
	// Failover is true if the target activates its standby, and the source keeps its copy.
	Failover bool
	// NeedsSource is true if the source confirms that its writers have exited, and sends all data. No write is lost.
	NeedsSource bool
	// AwaitsLease is true if the source's lease is revoked, and must expire before the new writer starts.
	AwaitsLease bool
	// LastRound is true if the source is connected, so that the target expects a last round. A Loss only tries to get one.
	LastRound bool
	// Automatic is true if the leader may give up writes without a command.
	Automatic bool
}

// Of returns the kind of a move.
func Of(m *clusterpb.VolumeMove) Kind {
	switch trigger := m.GetTrigger(); {
	case trigger == clusterpb.VolumeMove_TRIGGER_DRAIN:
		return Drain
	case trigger == clusterpb.VolumeMove_TRIGGER_SHUTDOWN:
		return Shutdown
	case trigger == clusterpb.VolumeMove_TRIGGER_FAULT:
		return Fault
	case m.GetAutomatic():
		return Loss
	case m.GetAwaitsLease():
		return Leased
	case m.GetFailover():
		return Manual
	}
	return Move
}

// RulesOf returns the rules of a move's kind. The state machine reads them, so a row must not change.
func RulesOf(m *clusterpb.VolumeMove) Rules {
	return [...]Rules{
		Move:     {NeedsSource: true},
		Manual:   {Failover: true},
		Leased:   {Failover: true, AwaitsLease: true},
		Loss:     {Failover: true, AwaitsLease: true, Automatic: true},
		Fault:    {Failover: true, AwaitsLease: true, Automatic: true, LastRound: true},
		Drain:    {Failover: true, NeedsSource: true, LastRound: true},
		Shutdown: {Failover: true, NeedsSource: true, LastRound: true},
	}[Of(m)]
}

// Planned reports whether a kind is a failover that loses no write. It neither ends the lease nor waits for it.
func (r Rules) Planned() bool { return r.Failover && r.NeedsSource }
