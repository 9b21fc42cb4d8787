package schedules

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/anishathalye/porcupine"
)

// Clients share two numbers, the register and the counter. They are stored in two services, named "register" and
// "counter".
const (
	register = "register" // stored in a label; no value is written twice
	counter  = "counter"  // stored as the restart count, which reveals any write that is applied twice
)

type verb string

const (
	read      verb = "read"
	write     verb = "write"
	swap      verb = "swap" // compare-and-swap
	increment verb = "increment"
)

// operation is a call and its result.
type operation struct {
	object   string
	verb     verb
	value    uint64 // the value read or written
	old      uint64 // the value that a swap expects
	rejected bool   // a swap found a different value
}

// step is the sequential specification. It reports whether op is possible on a number, and returns
// the next value.
func (op operation) step(now uint64) (possible bool, next uint64) {
	switch {
	case op.verb == read:
		return op.value == now, now
	case op.verb == increment:
		return true, now + 1
	case op.verb == write:
		return true, op.value
	case op.rejected:
		return op.old != now, now
	}
	return op.old == now, op.value
}

var errNotLinearizable = errors.New("not linearizable")

// history records the clients' operations on one number.
type history struct {
	mu sync.Mutex
	// clock orders calls and returns: many of them fall on one instant of the fake clock.
	clock      int64
	initial    uint64
	operations []porcupine.Operation
}

// begin records a call, and returns a function that records its result.
func (h *history) begin() (end func(operation)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	called := h.clock
	return func(op operation) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.clock++
		h.operations = append(h.operations, porcupine.Operation{Input: op, Call: called, Return: h.clock})
	}
}

// check verifies that the operations are linearizable. It then starts a new history, using the argument "final" as the
// initial value. No call may be in flight.
func (h *history) check(final uint64) error {
	initial, operations := h.initial, h.operations
	h.initial, h.operations = final, nil
	model := porcupine.Model{
		Init: func() any { return initial },
		Step: func(now, op, _ any) (bool, any) { return op.(operation).step(now.(uint64)) },
	}
	if porcupine.CheckOperations(model, operations) {
		return nil
	}
	var lines strings.Builder
	for _, op := range operations {
		fmt.Fprintf(&lines, "\n  called %d, returned %d: %+v", op.Call, op.Return, op.Input)
	}
	return fmt.Errorf("%w, starting from %d:%s", errNotLinearizable, initial, &lines)
}
