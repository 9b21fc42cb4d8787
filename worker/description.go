package worker

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// describePeriod is how often the node refreshes its description, because the node's addresses and its containerd
	// version can change.
	describePeriod = 15 * time.Second
	// describeTimeout limits one refresh.
	describeTimeout = 5 * time.Second
	// registerTimeout is how long a registration waits for a call that may hang, such as Config.Describe. It is short
	// because a new leader considers a node lost after only 6 s. In that time the node may also have to find the leader
	// through other managers.
	registerTimeout = 500 * time.Millisecond
)

// describer reports the node's description to managers when it changes.
type describer struct {
	describe          func(ctx context.Context) (*clusterpb.NodeDescription, error)
	conditionsChanged <-chan struct{}        // signals that node conditions may have changed
	renewed           func() <-chan struct{} // see Config.Renewed
	stopping          latch                  // set once the host shuts down
	log               *slog.Logger
	// changed is called when there is an update to report.
	changed func()

	mu            sync.Mutex
	sent          *clusterpb.NodeDescription
	pendingReport *clusterpb.NodeDescription // not reported yet
}

// atRegistration returns the description to register with.
func (d *describer) atRegistration(ctx context.Context) (*clusterpb.NodeDescription, error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	desc, err := d.describe(ctx)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sent, d.pendingReport = d.withShutdown(desc), nil
	return d.sent, nil
}

// announceShutdown makes the next report state that the host is shutting down. It does not describe the node again,
// because a node without tasks disconnects immediately.
func (d *describer) announceShutdown() {
	d.mu.Lock()
	d.stopping.set()
	if d.sent != nil {
		d.pendingReport = d.withShutdown(cmp.Or(d.pendingReport, d.sent))
	}
	d.mu.Unlock()
	d.changed()
}

// withShutdown returns desc, marked if the host is shutting down. The caller holds mu.
func (d *describer) withShutdown(desc *clusterpb.NodeDescription) *clusterpb.NodeDescription {
	select {
	case <-d.stopping.closed:
		desc = proto.CloneOf(desc)
		desc.Stopping = true
	default:
	}
	return desc
}

// take returns the pending description update, or nil.
func (d *describer) take() *clusterpb.NodeDescription {
	d.mu.Lock()
	defer d.mu.Unlock()
	report := d.pendingReport
	if report != nil {
		d.sent, d.pendingReport = report, nil
	}
	return report
}

// run refreshes the description periodically until ctx is done.
func (d *describer) run(ctx context.Context) error {
	ticker := time.NewTicker(describePeriod)
	defer ticker.Stop()
	var renewed <-chan struct{}
	if d.renewed != nil {
		renewed = d.renewed()
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-d.conditionsChanged:
		case <-renewed:
			renewed = d.renewed()
		}
		d.checkChanged(ctx)
	}
}

// checkChanged checks whether the description has changed. It reports nothing before the node has registered, because
// the registration sends the first description.
func (d *describer) checkChanged(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	desc, err := d.describe(ctx)
	if err != nil {
		d.log.WarnContext(ctx, "cannot describe this node", "err", err)
		return
	}
	d.mu.Lock()
	desc = d.withShutdown(desc)
	d.pendingReport = nil // a change may have been undone before it was sent
	if d.sent != nil && !proto.Equal(d.sent, desc) {
		d.pendingReport = desc
	}
	changed := d.pendingReport != nil
	d.mu.Unlock()
	if changed {
		d.changed()
	}
}
