package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/ingress/proxy/internal/server"
	"github.com/muster/muster/internal/route/locality"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/sharded"
	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	trafficpb "github.com/muster/muster/proto/traffic/v1"
)

const (
	// lagLimit is how long the node waits for the proxy to apply an index of the cluster's state. After that time, the
	// node acknowledges the index anyway. lagLimit equals the time for which a stopping task waits for the nodes'
	// acknowledgments.
	lagLimit = 5 * time.Second
	// callTimeout limits an update or a query.
	callTimeout = 10 * time.Second
	// maxReason limits the bytes of an error response that are reported.
	maxReason = 1024
	// firstRetry and lastRetry bound the delay before a failed update is repeated.
	firstRetry, lastRetry = 5 * time.Millisecond, time.Second
)

// FeedConfig configures a Feed.
type FeedConfig struct {
	// Socket is the path of the proxy's control socket.
	Socket string
	// Demand sets whether the proxy process is needed. It must not block.
	Demand func(needed bool)
	// Wake requests a replica for services that have waiting requests.
	Wake func(ctx context.Context, serviceIDs []string) error
	Log  *slog.Logger
}

// Feed keeps the proxy's table in sync with the node's desired state. A new proxy process first receives all hosts, and
// afterwards only the hosts that have changed.
type Feed struct {
	cfg     FeedConfig
	client  *http.Client
	due     wait.Signal
	changed wait.Signal
	outage  outage // belongs to Check

	mu   sync.Mutex
	want *snapshot // nil before the first Set
	// trusted is the argument of the last Trust.
	trusted []string
	// self holds the arguments of the last Locate.
	self locality.Node
	// nodeIndex is the argument of the last SetNodeIndex.
	nodeIndex uint32
	// have is the table that the proxy currently has. haveID is that table's ID. The ID is empty if the table is
	// unknown.
	have   snapshot
	haveID string
	// behind is the time at which the fields "want" and "have" began to differ. It is zero while they are equal.
	behind time.Time
	pid    int   // the process that last accepted an update and listened on all ports
	err    error // why the proxy does not serve the desired table
}

// snapshot is the desired table at an index of the cluster's state.
type snapshot struct {
	hosts     sharded.Map[*dispatchpb.MeshHost]
	excluded  []string
	trusted   []string
	self      locality.Node
	nodeIndex uint32
	index     uint64
}

func (s snapshot) sameTable(o snapshot) bool {
	return s.hosts == o.hosts && slices.Equal(s.excluded, o.excluded) && slices.Equal(s.trusted, o.trusted) &&
		s.self == o.self && s.nodeIndex == o.nodeIndex
}

// NewFeed returns a feed. The proxy does not have to be running.
func NewFeed(cfg FeedConfig) *Feed {
	// Each request dials again, because a new process may have taken over the socket's path.
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", cfg.Socket)
	}}
	return &Feed{cfg: cfg, client: &http.Client{Transport: transport}, due: wait.NewSignal(), changed: wait.NewSignal()}
}

// Trust sets the prefixes of the trusted proxies. They take effect with the next Set.
func (f *Feed) Trust(prefixes []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trusted = prefixes
}

// Locate sets the node's ID and zone, for the routes that prefer nearby tasks. They take effect with the next Set.
func (f *Feed) Locate(nodeID, zone string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.self = locality.Node{ID: nodeID, Zone: zone}
}

// SetNodeIndex sets the node's index, with which the proxy finds its relay. It takes effect with the next Set.
func (f *Feed) SetNodeIndex(index uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodeIndex = index
}

// Set sets the desired table without blocking. excluded are the local tasks that must get no requests.
func (f *Feed) Set(hosts sharded.Map[*dispatchpb.MeshHost], excluded []string, index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	needed := hosts.Len() > 0
	if f.want == nil || needed != (f.want.hosts.Len() > 0) {
		f.cfg.Demand(needed)
	}
	f.want = &snapshot{hosts, excluded, f.trusted, f.self, f.nodeIndex, index}
	switch {
	case !needed:
		f.have, f.haveID, f.behind, f.err = *f.want, "", time.Time{}, nil
	case f.behind.IsZero() && f.haveID != "" && f.want.sameTable(f.have):
		f.have.index = index
	default:
		f.fallBehind()
		f.due.Notify()
	}
}

// fallBehind records that the proxy's table is outdated. The caller holds mu.
func (f *Feed) fallBehind() {
	if f.behind.IsZero() {
		f.behind = time.Now()
		time.AfterFunc(lagLimit, f.changed.Notify)
	}
}

// Applied returns the latest index that both the proxy and the rest of the node have applied. The argument is the index
// that the rest of the node has applied. Once the proxy has been behind for lagLimit, Applied returns the argument
// unchanged.
func (f *Feed) Applied(index uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.behind.IsZero() || time.Since(f.behind) >= lagLimit {
		return index
	}
	return min(index, f.have.index)
}

// Changed notifies its single reader that the result of Applied may have changed.
func (f *Feed) Changed() <-chan struct{} { return f.changed }

// Trouble returns the reason why this node does not serve its routes, or nil.
func (f *Feed) Trouble(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.behind.IsZero() && time.Since(f.behind) < lagLimit && !errors.Is(f.err, errListen) {
		return nil // the process may be starting
	}
	return f.err
}

var errListen = errors.New("routes are not served on this node")

// Run sends updates and wakes services until ctx is done.
func (f *Feed) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	connected := wait.NewSignal()
	watching.Go(func() { f.watch(ctx, connected) })
	pause := wait.Exact(firstRetry, lastRetry)
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.due:
		case <-retry:
		}
		accepted, err := f.send(ctx)
		if accepted {
			connected.Notify()
		}
		if retry = nil; err != nil {
			retry = time.After(pause.Next())
		} else {
			pause.Reset()
		}
	}
}

// send sends one update. accepted is true if the proxy has applied the update, even if the proxy cannot listen on its
// ports.
func (f *Feed) send(ctx context.Context) (accepted bool, err error) {
	f.mu.Lock()
	want, have, base := f.want, f.have, f.haveID
	f.mu.Unlock()
	if want == nil || want.hosts.Len() == 0 {
		return false, nil
	}
	u, err := newUpdate(have, *want, base)
	var s server.Status
	if err == nil {
		timely, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		s, err = call[server.Status](timely, f.client, server.PathHosts, u)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.changed.Notify()
	switch {
	case f.want.hosts.Len() == 0:
		return false, nil
	case err != nil:
		f.haveID, f.err = "", fmt.Errorf("the proxy does not respond: %w", err)
		f.fallBehind()
		return false, f.err
	}
	f.have, f.haveID, f.behind, f.err = *want, u.ID, time.Time{}, nil
	// If the desired table has changed in the meantime, the proxy is behind again. Set has already requested the next
	// update.
	if !f.want.sameTable(*want) {
		f.fallBehind()
	}
	if s.ListenError != "" {
		f.err = fmt.Errorf("%w: %s", errListen, s.ListenError)
	} else {
		f.pid = s.PID
	}
	return true, f.err
}

// newUpdate returns the update that turns the table "have" into the table "want". The update contains all hosts if base
// is empty, or if the node's zone has changed.
func newUpdate(have, want snapshot, base string) (*server.Update, error) {
	if base == "" || have.self != want.self {
		have, base = snapshot{}, ""
	}
	u := &server.Update{ID: id.New(), Base: base, Excluded: want.excluded, Trusted: want.trusted, Self: want.self, Index: want.nodeIndex}
	for _, name := range want.hosts.Since(have.hosts) {
		h := want.hosts.Get(name)
		if h == nil {
			u.Gone = append(u.Gone, name)
			continue
		}
		data, err := proto.Marshal(h)
		if err != nil {
			return nil, fmt.Errorf("encode host %s: %w", name, err)
		}
		u.Hosts = append(u.Hosts, data)
	}
	return u, nil
}

// watch wakes the services that are scaled to zero and have requests waiting at the proxy. Its long poll also detects
// the exit of the process.
func (f *Feed) watch(ctx context.Context, connected wait.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-connected:
		}
		for {
			services, err := call[[]string](ctx, f.client, server.PathWaiting, nil)
			if err != nil {
				break
			}
			f.wake(ctx, services)
		}
		f.due.Notify()
	}
}

func (f *Feed) wake(ctx context.Context, services []string) {
	if len(services) == 0 {
		return
	}
	timely, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := f.cfg.Wake(timely, services); err != nil && ctx.Err() == nil {
		f.cfg.Log.WarnContext(ctx, "cannot wake services for waiting requests", "err", err)
	}
}

// Succeed waits until the process with the given PID serves the table, so that its predecessor can be stopped.
func (f *Feed) Succeed(ctx context.Context, pid int) error {
	for pause := wait.Exact(firstRetry, lastRetry); ; {
		f.mu.Lock()
		serving := f.pid
		f.mu.Unlock()
		if serving == pid {
			return nil
		}
		f.due.Notify()
		if !wait.Sleep(ctx, pause.Next()) {
			return fmt.Errorf("wait for the new proxy: %w", context.Cause(ctx))
		}
	}
}

// Stats returns the statistics of the routes that have had a request. It returns nil if the proxy is not running.
func (f *Feed) Stats() []RouteStats {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// Ignore the error. If the proxy should be running but is not, Trouble reports that.
	stats, _ := call[[]RouteStats](ctx, f.client, server.PathStats, nil)
	return stats
}

// Responses returns the latest responses of each recent version of a service.
func (f *Feed) Responses(ctx context.Context, serviceID string) ([]*trafficpb.Sample, error) {
	return call[[]*trafficpb.Sample](ctx, f.client, server.PathSamples+"?"+url.QueryEscape(serviceID), nil)
}

// call sends a request to the control socket. u is nil for a query.
func call[T server.Status | server.Health | []string | []RouteStats | []routestats.Total | []*trafficpb.Sample | []*routestatspb.RouteTraffic](
	ctx context.Context, client *http.Client, path string, u *server.Update,
) (result T, err error) {
	var body []byte
	if u != nil {
		if body, err = json.Marshal(u); err != nil {
			return result, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://proxy"+path, bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	response, err := client.Do(request)
	if err != nil {
		return result, errors.Unwrap(err) // strip the URL, which is meaningless for a unix socket
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, maxReason))
		return result, fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(reason))
	}
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}
