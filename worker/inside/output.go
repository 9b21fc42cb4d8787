package inside

import (
	"slices"
	"sync"
	"time"

	insidepb "github.com/muster/muster/proto/inside/v1"
)

// progressPeriod limits how often image pull progress is sent to a client.
const progressPeriod = time.Second

// output sends to a session's client. It is unbuffered, so a slow client slows the process down.
// After the call has ended, output is discarded.
type output struct {
	mu           sync.Mutex
	stream       insidepb.InsideService_OpenSessionServer // nil once the call has ended
	lastProgress time.Time
}

func (o *output) send(r *insidepb.OpenSessionResponse) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stream != nil && o.stream.Send(r) != nil {
		o.stream = nil
	}
}

func (o *output) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stream = nil
}

// Stdout implements executor.Output.
func (o *output) Stdout(data []byte) {
	o.send(&insidepb.OpenSessionResponse{Kind: &insidepb.OpenSessionResponse_Stdout{Stdout: slices.Clone(data)}})
}

// Stderr implements executor.Output.
func (o *output) Stderr(data []byte) {
	o.send(&insidepb.OpenSessionResponse{Kind: &insidepb.OpenSessionResponse_Stderr{Stderr: slices.Clone(data)}})
}

// Dropped implements executor.Output.
func (o *output) Dropped() {
	o.notice("output was dropped here: the task writes faster than this client reads")
}

func (o *output) notice(line string) {
	o.send(&insidepb.OpenSessionResponse{Kind: &insidepb.OpenSessionResponse_Notice{Notice: line}})
}

func (o *output) progress(line string) {
	o.mu.Lock()
	due := time.Since(o.lastProgress) >= progressPeriod
	if due {
		o.lastProgress = time.Now()
	}
	o.mu.Unlock()
	if due {
		o.notice(line)
	}
}

func (o *output) exit(e *insidepb.Exit) {
	o.send(&insidepb.OpenSessionResponse{Kind: &insidepb.OpenSessionResponse_Exit{Exit: e}})
}
