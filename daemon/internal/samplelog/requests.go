package samplelog

import (
	"context"
	"strings"
	"time"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/route/routestats"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// proxyTimeout must be less than samples.WriteDelay.
const proxyTimeout = 2 * time.Second

// requests converts the proxy's totals to the counts between two readings.
type requests struct {
	// totals is nil if the last reading has failed.
	totals map[samples.Key]values
	readAt time.Time
}

// next returns the routes that have had requests since the previous call. isComplete is false if some counts are unknown.
func (r *requests) next(ctx context.Context, read func(context.Context) ([]routestats.Total, error)) (rows []row, isComplete bool) {
	if read == nil {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	totals, err := read(ctx)
	earlier, elapsed := r.totals, time.Since(r.readAt)
	r.totals, r.readAt = nil, time.Now()
	if err != nil {
		return nil, false
	}
	r.totals, isComplete = make(map[samples.Key]values, len(totals)), true
	for _, t := range totals {
		subject, now := routeSubject(t), routeValues(t.Counts)
		key := samples.KeyOf(subject)
		r.totals[key] = now
		before := earlier[key]
		if t.Age < elapsed { // the route or the proxy process is new
			before = nil
		} else if earlier == nil {
			isComplete = false
		}
		if added := now.since(before); added[requestsAt] > 0 {
			rows = append(rows, row{subject, added})
		}
	}
	return rows, isComplete
}

// since returns the growth of counts. before may be nil.
func (v values) since(before values) values {
	added := append(values(nil), v...)
	for i, n := range before {
		added[i] -= min(added[i], n)
	}
	return added
}

func routeSubject(t routestats.Total) *samplespb.Subject {
	s := &samplespb.Subject{Kind: samples.Route, Id: t.OwnerID, Name: t.Owner, Host: t.Host, Path: t.Path, Exact: t.Exact}
	if stack, _, isBalancer := strings.Cut(t.Owner, "/"); isBalancer {
		s.Stack, s.Balancer = stack, true
	}
	return s
}
