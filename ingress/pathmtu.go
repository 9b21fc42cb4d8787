package ingress

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/ingress/internal/pathmtu"
)

const (
	// firstSurveyDelay is the delay before the path MTU to a new node is measured.
	firstSurveyDelay = time.Second
	// surveyBatch is the number of nodes that are probed concurrently. Their replies share one socket
	// buffer.
	surveyBatch = 4
)

// discoverPathMTUs discovers the path MTU to each node and sets it on the routes to that node, until ctx is done. It
// uses probes (RFC 4821), because ICMP errors from routers may be filtered, and the kernel does not relay those errors
// to the senders of forwarded packets.
func discoverPathMTUs(ctx context.Context, p *Plane) {
	var schedule pathmtu.Schedule
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(firstSurveyDelay):
		}
		mtu := int(p.mtu.Load())
		if mtu == 0 {
			continue // there is no tunnel yet
		}
		w := p.want.Load()
		for nodes := range slices.Chunk(schedule.Due(w.Nodes, time.Now()), surveyBatch) {
			found, err := pathmtu.Survey(ctx, p.cfg.Netns, w, nodes, mtu)
			if err != nil {
				p.log.DebugContext(ctx, "cannot probe the path MTU to nodes", "err", err)
				break
			}
			p.mu.Lock()
			if next := found.Update(p.pathMTUs, w.Nodes); !maps.Equal(next, p.pathMTUs) {
				p.log.InfoContext(ctx, "path MTU to nodes changed", "mtu", mtu, "narrow_paths", len(next))
				p.pathMTUs = next
				setWant(p, p.want.Load())
			}
			p.mu.Unlock()
		}
	}
}
