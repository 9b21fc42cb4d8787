package hostfw

import (
	"errors"
	"iter"
	"net/netip"

	"github.com/google/nftables"
)

// SYN is the first packet of a TCP connection to the host. Its source is unknown, and stands for every client.
type SYN struct {
	// Device, Index and Group identify the device that receives the packet.
	Device       string
	Index, Group uint32
	To           netip.AddrPort
	// state is a bit of the conntrack state, or 0 if conntrack has not seen the packet yet.
	state uint32
}

// The conntrack states of a SYN, as bits of nftables and of the match "state" (linux/netfilter/nf_conntrack_common.h).
const stateNew, stateUntracked = 1 << 3, 1 << 6

// synFlag is the SYN bit among the TCP flags.
const synFlag = 1 << 1

// certainty is the result of a condition. The minimum of two results is their conjunction.
type certainty int

const (
	never certainty = iota
	// sometimes is a condition that depends on the client, or that this package cannot evaluate.
	sometimes
	always
)

func certain(holds bool) certainty {
	if holds {
		return always
	}
	return never
}

func (c certainty) negatedIf(negate bool) certainty {
	if negate {
		return always - c
	}
	return c
}

// action is the effect of a rule on the traversal of a chain.
type action int

const (
	actContinue action = iota
	actAccept
	actDrop
	actReturn
	actJump
	actGoto
)

// branch is a verdict and the certainty that a packet gets it.
type branch struct {
	when   certainty
	action action
	chain  string // the target of a jump or goto
}

// program lists the verdicts that the rules of a chain have for a packet, in order.
type program func(chain string, p SYN) iter.Seq[branch]

// outcome has the ways in which a packet can leave a chain, other than being dropped.
type outcome struct{ accepts, returns bool }

// walk follows a packet through a chain. It takes both paths at a condition that holds only sometimes. visited caches
// the outcomes by chain.
func (run program) walk(chain string, p SYN, visited map[string]outcome) (o outcome) {
	if known, ok := visited[chain]; ok {
		return known
	}
	visited[chain] = outcome{accepts: true} // the kernel rejects loops, but a dump may mix two rulesets
	defer func() { visited[chain] = o }()
	for b := range run(chain, p) {
		if b.when == never || b.action == actContinue {
			continue
		}
		taken := outcome{accepts: b.action == actAccept, returns: b.action == actReturn}
		if b.action == actJump || b.action == actGoto {
			taken = run.walk(b.chain, p, visited)
		}
		if b.action == actJump && taken.returns && !taken.accepts {
			continue
		}
		o = outcome{accepts: taken.accepts, returns: o.returns || taken.returns}
		if o.accepts || b.when == always {
			return o
		}
	}
	return outcome{returns: true}
}

// Evaluator predicts the verdicts of filter chains from their rules. A test packet cannot show that a port is closed
// to all clients, because the rules may admit other addresses, such as a CDN's. An Evaluator reads each table once,
// from the network namespace of the calling thread. The zero value is ready to use.
type Evaluator struct {
	tables map[nftables.Table]*nftTable
	err    error
}

// Rejects reports whether the chain drops or rejects the packet whatever its source. It is false if in doubt.
func (e *Evaluator) Rejects(c Chain, p SYN) bool {
	if c.IsNAT || !c.Sees(p.To.Addr().Is6()) {
		return false
	}
	run, start, ok := e.load(c)
	if !ok {
		return false
	}
	states := []uint32{stateNew, stateUntracked}
	if c.Hook == Prerouting && c.Priority <= int32(*nftables.ChainPriorityConntrack) {
		states = []uint32{0}
	}
	for _, p.state = range states {
		o := run.walk(start, p, make(map[string]outcome))
		if o.accepts || o.returns && !c.dropPolicy {
			return false
		}
	}
	return true
}

// load returns the program of a chain's table, and the chain's name in it. ok is false if the table has no effect or
// cannot be read.
func (e *Evaluator) load(c Chain) (run program, start string, ok bool) {
	if c.Legacy {
		run, start, err := loadLegacy(c)
		e.err = errors.Join(e.err, err)
		return run, start, err == nil
	}
	id := nftables.Table{Family: c.Family, Name: c.Table}
	if e.tables == nil {
		e.tables = make(map[nftables.Table]*nftTable)
	}
	if e.tables[id] == nil {
		e.tables[id] = loadTable(id)
	}
	t := e.tables[id]
	return t.run, c.Name, t.err == nil && !t.isDormant
}

// Err returns the errors of reading the rules. After an error, the results of Rejects are not valid.
func (e *Evaluator) Err() error {
	err := e.err
	for _, t := range e.tables {
		err = errors.Join(err, t.err)
	}
	return err
}
