package dns

import (
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"maps"
	"sync"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/namespace"
)

// doors holds the listeners of all clients.
type doors struct {
	resolver *resolver
	loop     *loop
	log      *slog.Logger

	mu      sync.Mutex
	of      map[string]*door  // by client
	trouble map[string]string // why a client has no door
}

func newDoors(r *resolver, log *slog.Logger) *doors {
	return &doors{resolver: r, log: log, of: make(map[string]*door), trouble: make(map[string]string)}
}

// update opens and closes doors according to an update that t already includes. It returns the
// errors of the clients without a door.
func (ds *doors) update(t *names.Table, u *names.Update) map[string]string {
	if u.Whole {
		return ds.look(t)
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, id := range u.GoneClients {
		if t.Client(id) == nil {
			ds.forget(id)
		}
	}
	ds.open(func(yield func(*names.Client) bool) {
		for i := range u.Clients {
			if c := t.Client(u.Clients[i].ID); c != nil && !yield(c) {
				return
			}
		}
	})
	return maps.Clone(ds.trouble)
}

// look reconciles the doors with the table's clients and their current network namespaces. It
// returns the errors of the clients without a door.
func (ds *doors) look(t *names.Table) map[string]string {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for id := range maps.Clone(ds.of) {
		if t.Client(id) == nil {
			ds.forget(id)
		}
	}
	for id := range maps.Clone(ds.trouble) {
		if t.Client(id) == nil {
			ds.forget(id)
		}
	}
	ds.open(t.Clients())
	return maps.Clone(ds.trouble)
}

// open opens the doors of clients that have none in their namespace.
func (ds *doors) open(clients iter.Seq[*names.Client]) {
	closed := ds.closed(clients)
	if len(closed) == 0 {
		return
	}
	err := namespace.Visit(func(enter func(string) error) error {
		for _, d := range closed {
			ds.note(d.client, d.in(enter, func() error { return ds.begin(d) }))
		}
		// If a resolver ran here before, queries are already redirected to the sockets.
		for _, d := range closed {
			if ds.of[d.client] != d {
				continue
			}
			if err := d.in(enter, redirect); err != nil {
				ds.forget(d.client)
				ds.note(d.client, err)
			}
		}
		return nil
	})
	if err != nil {
		ds.log.Error("cannot open sockets in network namespaces: will retry", "err", err)
	}
}

// closed returns the doors that must be opened. It closes any door that is not in its client's
// current namespace, because the sockets would keep the old namespace alive.
func (ds *doors) closed(clients iter.Seq[*names.Client]) (closed []*door) {
	for c := range clients {
		room, err := roomAt(c.Netns)
		if d := ds.of[c.ID]; d != nil {
			if err == nil && d.room == room && d.netns == c.Netns {
				continue
			}
			ds.forget(c.ID)
		}
		if err != nil {
			ds.note(c.ID, err)
			continue
		}
		closed = append(closed, &door{client: c.ID, netns: c.Netns, room: room})
	}
	return closed
}

// begin opens a door in the network namespace of the calling thread.
func (ds *doors) begin(d *door) error {
	if err := d.open(ds.resolver.succeeds); err != nil {
		return err
	}
	if err := ds.loop.add(d); err != nil {
		ds.loop.remove(d)
		d.close()
		return err
	}
	ds.of[d.client] = d
	return nil
}

// note records why a client has no door, or clears the record if err is nil, and logs new errors. A
// missing namespace is not logged: its task is starting or exiting.
func (ds *doors) note(client string, err error) {
	if err == nil {
		delete(ds.trouble, client)
		return
	}
	if ds.trouble[client] == err.Error() {
		return
	}
	ds.trouble[client] = err.Error()
	if !errors.Is(err, fs.ErrNotExist) {
		ds.log.Error("a task has no resolver: will retry", "task", client, "err", err)
	}
}

func (ds *doors) forget(client string) {
	delete(ds.trouble, client)
	if d := ds.of[client]; d != nil {
		delete(ds.of, client)
		ds.loop.remove(d)
		d.close()
	}
}

// drain handles the pending queries at each door after the loop has stopped, and sets a short
// deadline on connections.
func (ds *doors) drain() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, d := range ds.of {
		ds.loop.drain(d)
		d.hurry()
	}
}

func (ds *doors) closeAll() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for id := range maps.Clone(ds.of) {
		ds.forget(id)
	}
}
