package certificates

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/dns01"
	"github.com/muster/muster/manager/internal/routes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// lookupDelay estimates the time from the request for a validation to the CA's DNS query.
	lookupDelay = 5 * time.Second
	// A failed removal of a record is repeated after removalDelay, up to maxRemovals times in one term.
	removalDelay = 15 * time.Minute
	maxRemovals  = 100
	// maxIdleRecord is the longest backoff during which a record stays published.
	maxIdleRecord = 5 * time.Minute
	// defaultWait is the default of --acme-dns-wait. Failed attempts double the wait, up to maxGrownWait.
	defaultWait, maxGrownWait = 10 * time.Second, 2 * time.Minute
)

// newDNSClient returns nil if the cluster has no DNS provider.
func newDNSClient(cfg Config, st *state.State) *dns01.Client {
	settings := st.Cluster().GetSpec().GetAcme().GetDns()
	if settings == nil {
		return nil
	}
	credential := func() ([]byte, error) { return routes.DNSCredential(st) }
	return &dns01.Client{Settings: settings, Credential: credential, Connect: cfg.Connect, HTTP: newHTTPClient(cfg, nil)}
}

// publishRecord returns once the CA can resolve a record. It stores the record first, so that any leader can remove it.
func (a *attempt) publishRecord(ctx context.Context, record *clusterpb.ChallengeRecord) error {
	if old := a.current(a.Store.State()).GetRecord(); old != nil && !proto.Equal(old, record) {
		// A failure must not block the order, because the old record may belong to an earlier provider.
		if err := a.dns.Remove(ctx, old); err != nil {
			a.Log.WarnContext(ctx, "cannot remove a challenge record", "name", old.GetName(), "retries", false, "err", text.Clean(err.Error(), maxErr))
		}
	}
	if err := a.save(ctx, func(next *raftpb.SetCertificate) { next.Record = record }); err != nil {
		return err
	}
	if err := a.dns.Add(ctx, record); err != nil {
		return err
	}
	if err := a.dns.Await(ctx, record); err != nil {
		return err
	}
	wait.Sleep(ctx, a.dnsWait(a.Store.State()))
	wait.Sleep(ctx, a.validations.reserve(record.GetName(), a.dns.TTL()+lookupDelay))
	return ctx.Err()
}

// dnsWait returns how long a record must be visible before its validation. The CA may reach other sites of an
// anycast name server than the leader does, and those sites may receive the record later.
func (a *attempt) dnsWait(st *state.State) time.Duration {
	if a.dns == nil {
		return 0
	}
	settings, failures := a.dns.Settings, a.current(st).GetOrder().GetFailures()
	first := defaultWait
	if settings.GetWait() != nil {
		first = settings.GetWait().AsDuration()
	}
	if failures == 0 {
		return first
	}
	return max(first, wait.Delay(max(first, defaultWait), maxGrownWait, failures+1))
}

// validations spaces out the validations of one name, such as those of a domain and its wildcard. The CA's resolver may
// have cached the name's records before the later value was added.
type validations struct {
	mu sync.Mutex
	// latest is the time of each name's latest validation, which may be in the future.
	latest map[string]time.Time
}

// reserve returns the delay until a published value may be validated. All values that wait for a name are validated
// together, so the delay never exceeds the gap.
func (v *validations) reserve(name string, gap time.Duration) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(v.latest, func(_ string, at time.Time) bool { return now.Sub(at) > gap })
	if at, isRecent := v.latest[name]; !isRecent {
		v.latest[name] = now
	} else if !at.After(now) {
		v.latest[name] = at.Add(gap)
	}
	return v.latest[name].Sub(now)
}

// hasObsoleteRecord reports whether a host has a record that no order needs. The record of a resumable order stays
// during a short backoff, which gives slow name servers more time. It must not stay longer, because it can keep a
// wildcard DNS record from matching the host.
func hasObsoleteRecord(h *clusterpb.Host, now time.Time) bool {
	isResumedSoon := h.GetOrder().GetUrl() != "" && h.GetOrder().GetRetryAt().AsTime().Sub(now) <= maxIdleRecord
	return h.GetRecord() != nil && !state.IsOrdering(h) && !isResumedSoon
}

// removeRecord removes the record of a host from DNS, and then from the state. On the last try, or without a provider,
// it clears the state even if the record stays in DNS.
func removeRecord(ctx context.Context, cfg Config, st *state.State, h *clusterpb.Host, isLastTry bool) {
	client, err := newDNSClient(cfg, st), errors.New("the cluster has no DNS provider")
	if client != nil {
		err = client.Remove(ctx, h.GetRecord())
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		retries := client != nil && !isLastTry
		cfg.Log.WarnContext(ctx, "cannot remove a challenge record", "name", h.GetRecord().GetName(), "retries", retries, "err", text.Clean(err.Error(), maxErr))
		if retries {
			return
		}
	}
	find := func(st *state.State) *clusterpb.Host {
		current, _ := st.Host(h.GetId())
		return current
	}
	_ = update(ctx, cfg.Store, find, func(next *raftpb.SetCertificate) { next.Record = nil }) // after a failure, the removal is repeated
}
