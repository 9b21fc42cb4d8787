package ui

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// diagnosisInterval is the minimum time between two diagnoses of one object for one user.
	diagnosisInterval = 10 * time.Second
	// diagnosisTimeout is slightly longer than the server's own timeout for the Why RPC.
	diagnosisTimeout = 22 * time.Second
	// diagnosisLifetime is the age at which a diagnosis is no longer shown.
	diagnosisLifetime = 45 * time.Second
	// maxDiagnoses limits the concurrent calls of one dashboard.
	maxDiagnoses = 6
)

// Diagnoses lets live pages show the result of Why, which probes nodes and can take many seconds. Calls run in the
// background, and the pages of a user share them. The zero value is ready for use.
type Diagnoses struct {
	mu      sync.Mutex
	entries map[diagnosisKey]*diagnosisEntry
	running int
}

// diagnosisKey includes the user and its grants, because the cluster omits details that are outside the caller's scope.
type diagnosisKey struct {
	session, user, grants, objectID string
	revision                        uint64
}

type diagnosisEntry struct {
	// done is closed when the first call has returned.
	done    chan struct{}
	running bool
	// returned is when the last call returned, with or without an error.
	returned time.Time
	last     Diagnosis
}

// Diagnosis is a response of Why and its time. Both are nil if there is none yet.
type Diagnosis struct {
	*whypb.WhyResponse
	At *timestamppb.Timestamp
}

// Diagnose starts a diagnosis of an object if one is due. The returned function yields the latest diagnosis. If this is
// the object's first diagnosis, the function blocks until the diagnosis arrives or the function's context is done.
// revision is the service's current revision. An update or a rollback invalidates the earlier diagnosis and its advice.
func (r *Request) Diagnose(ctx context.Context, kind whypb.Kind, objectID string, revision uint64) func(context.Context) Diagnosis {
	d := r.Diagnoses
	if d == nil {
		return func(context.Context) Diagnosis { return Diagnosis{} }
	}
	api := whypb.NewWhyServiceClient(r.Conn)
	e, first := d.refresh(ctx, r.Log, diagnosisKey{r.Role, r.User.GetName(), r.Grants(), objectID, revision}, func(ctx context.Context) (*whypb.WhyResponse, error) {
		return api.Why(ctx, &whypb.WhyRequest{Kind: kind, Name: objectID})
	})
	return func(ctx context.Context) Diagnosis {
		if first {
			select {
			case <-e.done:
			case <-ctx.Done():
			}
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if time.Since(e.last.At.AsTime()) > diagnosisLifetime {
			return Diagnosis{}
		}
		return e.last
	}
}

// refresh returns the entry of a key, and starts a call if one is due. first is set if this call is the entry's first.
func (d *Diagnoses) refresh(
	ctx context.Context, log *slog.Logger, key diagnosisKey, fetch func(context.Context) (*whypb.WhyResponse, error),
) (e *diagnosisEntry, first bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.entries, func(_ diagnosisKey, e *diagnosisEntry) bool {
		return !e.running && time.Since(e.returned) > diagnosisLifetime
	})
	if e = d.entries[key]; e == nil {
		e, first = &diagnosisEntry{done: make(chan struct{})}, true
	}
	if e.running || time.Since(e.returned) < diagnosisInterval || d.running == maxDiagnoses {
		return e, false
	}
	if d.entries == nil {
		d.entries = make(map[diagnosisKey]*diagnosisEntry)
	}
	d.entries[key], e.running = e, true
	d.running++
	Background(log, func() {
		var response *whypb.WhyResponse
		defer func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.running--
			if e.running, e.returned = false, time.Now(); response != nil {
				e.last = Diagnosis{response, timestamppb.Now()}
			}
			if first {
				close(e.done)
			}
		}()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), diagnosisTimeout)
		defer cancel()
		response, _ = fetch(ctx) // the Why tab shows the error
	})
	return e, first
}
