package imageservice

import (
	"slices"
	"sync"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/images"
)

// progress reports the progress of an image transfer to a client.
type progress struct {
	updates chan images.Progress
	sent    chan error
	send    func(*controlpb.ImageProgress) error

	// Updates can be dropped, so every message lists all layers. For the same reason, the final result lists all
	// warnings.
	mu       sync.Mutex
	layers   []images.LayerProgress
	warnings []string
	ended    bool
}

// newProgress returns a progress reporter. The reporter sends from a single goroutine, because a stream
// does not allow concurrent sends. It buffers only one update and drops the rest, so that a slow client
// never blocks the transfer.
func newProgress(send func(*controlpb.ImageProgress) error) *progress {
	p := &progress{updates: make(chan images.Progress, 1), sent: make(chan error, 1), send: send}
	go func() {
		var err error
		for u := range p.updates {
			if err == nil {
				err = send(&controlpb.ImageProgress{Stage: u.Stage, DoneBytes: u.Done, TotalBytes: u.Total, Layers: p.allLayers()})
			}
		}
		p.sent <- err
	}()
	return p
}

func (p *progress) report(u images.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended { // ignore late updates: a reader may keep running after its transfer has failed
		return
	}
	if u.Warning != "" {
		p.warnings = append(p.warnings, u.Warning)
	}
	if i := slices.IndexFunc(p.layers, func(l images.LayerProgress) bool { return l.Digest == u.Layer.Digest }); i >= 0 {
		p.layers[i].Done = max(p.layers[i].Done, u.Layer.Done)
	} else if u.Layer.Digest != "" {
		p.layers = append(p.layers, u.Layer)
	}
	select {
	case p.updates <- u:
	default:
	}
}

func (p *progress) allLayers() (list []*controlpb.LayerProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.layers {
		list = append(list, &controlpb.LayerProgress{Digest: l.Digest.String(), DoneBytes: l.Done, TotalBytes: l.Total})
	}
	return list
}

// end sends the final result.
func (p *progress) end(err error, result ...*clusterpb.NodeImage) error {
	p.mu.Lock()
	p.ended = true
	close(p.updates)
	p.mu.Unlock()
	if sendErr := <-p.sent; err == nil {
		err = sendErr
	}
	if err != nil {
		return err
	}
	return p.send(&controlpb.ImageProgress{Stage: "done", Images: result, Warnings: p.warnings, Layers: p.allLayers()})
}
