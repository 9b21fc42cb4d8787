package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/route/apitunnel"
	"github.com/muster/muster/internal/route/routestats"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	trafficpb "github.com/muster/muster/proto/traffic/v1"
)

// control serves the daemon's requests on the control socket.
type control struct {
	handler *handler
	history *history
	// listen opens the ports that are not open yet. It is called only once there is a table, so that a starting proxy
	// never responds with 404.
	listen func() error

	mu sync.Mutex // serializes updates
}

func (c *control) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(PathHosts, c.update)
	mux.HandleFunc(PathHealth, c.health)
	mux.HandleFunc(apitunnel.Path, c.tunnel)
	mux.Handle(PathTraffic, c.history)
	mux.HandleFunc(PathWaiting, func(w http.ResponseWriter, r *http.Request) { respond(w, c.handler.waiting.next(r.Context())) })
	mux.HandleFunc(PathStats, func(w http.ResponseWriter, _ *http.Request) { respond(w, c.handler.table.Load().stats()) })
	mux.HandleFunc(PathTotals, func(w http.ResponseWriter, _ *http.Request) { respond(w, c.handler.table.Load().routeTotals()) })
	mux.HandleFunc(PathSamples, func(w http.ResponseWriter, r *http.Request) { respond(w, c.handler.samples.of(r.URL.RawQuery)) })
	return mux
}

func respond[T Status | Health | []string | []RouteStats | []routestats.Total | []*trafficpb.Sample | []*routestatspb.RouteTraffic](w http.ResponseWriter, body T) {
	_ = json.NewEncoder(w).Encode(body) //nolint:errchkjson // the daemon repeats a request that got no response
}

func (c *control) update(w http.ResponseWriter, r *http.Request) {
	u, hosts, err := decodeUpdate(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if u.Base != "" && u.Base != c.handler.table.Load().id {
		http.Error(w, "the update is based on another table", http.StatusConflict)
		return
	}
	c.handler.apply(u, hosts)
	s := Status{PID: os.Getpid()}
	if err := c.listen(); err != nil {
		s.ListenError = err.Error()
	}
	respond(w, s)
}

func decodeUpdate(r *http.Request) (*Update, []*dispatchpb.MeshHost, error) {
	u := new(Update)
	if err := json.NewDecoder(r.Body).Decode(u); err != nil {
		return nil, nil, fmt.Errorf("decode the update: %w", err)
	}
	hosts := make([]*dispatchpb.MeshHost, len(u.Hosts))
	for i, data := range u.Hosts {
		hosts[i] = new(dispatchpb.MeshHost)
		if err := proto.Unmarshal(data, hosts[i]); err != nil {
			return nil, nil, fmt.Errorf("decode a host: %w", err)
		}
	}
	return u, hosts, nil
}

// apply replaces the table. Requests in progress continue. Calls must not be concurrent.
func (h *handler) apply(u *Update, hosts []*dispatchpb.MeshHost) {
	old := h.table.Load()
	next, retired := old.with(u, hosts)
	h.table.Store(next)
	close(old.replaced)
	for _, b := range retired {
		b.retire()
	}
}

// listenControl listens at path. It takes the path over from a running proxy atomically. The socket file is not removed
// on exit, because a newer proxy may own the path by then. listenControl also returns that file, for isUnlinked.
func listenControl(ctx context.Context, path string) (net.Listener, *os.File, error) {
	temporary := path + "." + strconv.Itoa(os.Getpid())
	_ = os.Remove(temporary) // left by an earlier process with this PID
	l, err := new(net.ListenConfig).Listen(ctx, "unix", temporary)
	if err != nil {
		return nil, nil, fmt.Errorf("open the control socket: %w", err)
	}
	file, err := os.OpenFile(temporary, unix.O_PATH, 0)
	if err := errors.Join(err, os.Chmod(temporary, 0o600), os.Rename(temporary, path)); err != nil {
		_ = file.Close()
		return nil, nil, errors.Join(fmt.Errorf("open the control socket: %w", err), l.Close())
	}
	return l, file, nil
}

// isUnlinked reports whether another proxy has replaced the control socket's file. The confined proxy could not look
// up the path.
func isUnlinked(file *os.File) bool {
	var st unix.Stat_t
	return unix.Fstat(int(file.Fd()), &st) == nil && st.Nlink == 0
}
