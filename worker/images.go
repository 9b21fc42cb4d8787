package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// imagesTimeout is the timeout for listing the runtime's images, and the retry interval after a
// failure.
const imagesTimeout = 3 * time.Second

// imageReporter reports the node's images to managers.
type imageReporter struct {
	images Images // nil if the node has no image store
	log    *slog.Logger
	// changed is called when there is an update to report.
	changed func()

	mu            sync.Mutex
	known         []*clusterpb.NodeImage   // the last successful listing
	due           bool                     // the list must be refreshed
	pendingReport *dispatchpb.ReportImages // not reported yet
}

// atRegistration returns the images to register with. A runtime that restarts or hangs must not
// block registration. In that case the node registers with the last known list, and reports the
// current list once it is available.
func (r *imageReporter) atRegistration(ctx context.Context) []*clusterpb.NodeImage {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	list, err := r.storedImages(ctx)
	if err != nil {
		r.log.WarnContext(ctx, "registering with the last known image list", "err", err)
		r.setDue()
	}
	return list
}

// storedImages returns the node's images, or nothing if it has no image store. On an error it returns the
// last known list.
func (r *imageReporter) storedImages(ctx context.Context) ([]*clusterpb.NodeImage, error) {
	if r.images == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, imagesTimeout)
	defer cancel()
	list, err := r.images.Held(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.known = list
		err = ctx.Err() // sizes and platforms are missing after a timeout, so the list must be read again
	}
	return r.known, err
}

// take returns the pending image report, or nil.
func (r *imageReporter) take() *dispatchpb.ReportImages {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.pendingReport
	r.pendingReport = nil
	return report
}

// order forwards the managers' image orders. nil means no change.
func (r *imageReporter) order(o *dispatchpb.ImageOrders) {
	if r.images != nil && o != nil {
		r.images.Order(o)
	}
}

// runStore runs the image store, which carries out the orders.
func (r *imageReporter) runStore(ctx context.Context) error {
	if r.images == nil {
		return nil
	}
	return r.images.Run(ctx)
}

// run refreshes the list when the node's images change, and retries after a failure.
func (r *imageReporter) run(ctx context.Context) error {
	if r.images == nil {
		<-ctx.Done()
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.images.Changed():
			r.setDue()
		case <-time.After(wait.UntilTick(imagesTimeout)):
		}
		if r.takeDue() {
			r.list(ctx)
		}
	}
}

func (r *imageReporter) list(ctx context.Context) {
	list, err := r.storedImages(ctx)
	if err != nil {
		r.setDue() // run tries again
		return
	}
	r.mu.Lock()
	r.pendingReport = &dispatchpb.ReportImages{Images: list}
	r.mu.Unlock()
	r.changed()
}

func (r *imageReporter) setDue() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due = true
}

func (r *imageReporter) takeDue() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := r.due
	r.due = false
	return due
}
