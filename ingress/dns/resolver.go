package dns

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/dns/upstream"
)

// Config configures a resolver.
type Config struct {
	// Socket is the path of the socket on which the daemon sends the table.
	Socket string
	// Upstream configures the forwarding of non-cluster queries. Run overrides its Dial.
	Upstream upstream.Config
	Log      *slog.Logger
}

// Run serves DNS for this node's tasks until ctx is done. It is the main function of the resolver process. If an older
// resolver is running, the new resolver takes over incoming queries as soon as it has received the table. The older
// resolver must still answer the queries that it has received.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Upstream.Dial, cfg.Upstream.Log = dial, cfg.Log
	r := &resolver{cfg: cfg, others: upstream.New(cfg.Upstream), known: make(chan struct{})}
	r.table.Store(names.Empty())
	r.listeners = newListenerSet(r, cfg.Log)
	var leave func() error
	var err error
	if r.isSuccessor, leave, err = join(cfg.Socket); err != nil {
		return err
	}
	defer leave() //nolint:errcheck // the registration ends with the process anyway
	l, err := newLoop(r)
	if err != nil {
		return err
	}
	r.listeners.loop = l
	control, err := listen(ctx, cfg.Socket)
	if err != nil {
		return errors.Join(err, l.close())
	}
	serving, stop := context.WithCancel(ctx)
	defer stop()
	looped := make(chan error, 1)
	go func() {
		defer stop() // without the loop there is nothing to serve
		select {
		case <-r.known:
			looped <- l.run() //nolint:contextcheck // received queries are answered even after cancellation
		case <-serving.Done():
			looped <- nil
		}
	}()
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.serve(serving, control)
	}()
	<-serving.Done()
	_ = control.Close()
	<-done
	// Answer the queries that were already received.
	l.stop()
	err = <-looped
	l.streams.closing.Store(true)
	r.listeners.drain() //nolint:contextcheck // as above
	l.streams.serving.Wait()
	r.others.Wait()
	r.listeners.closeAll()
	return errors.Join(err, l.close())
}

// resolver is the state that the parts of the process share.
type resolver struct {
	cfg       Config
	table     atomic.Pointer[names.Table]
	others    *upstream.Forwarder
	listeners *listenerSet
	count     counters
	// isSuccessor is set if another resolver was running when this one started.
	isSuccessor bool
	// hasTable is set, and the channel named "known" is closed, once the first table has arrived. Only the goroutine
	// that applies updates may use hasTable.
	hasTable bool
	known    chan struct{}
}

// reconcileInterval is how often the resolver checks whether its clients' namespaces have changed, and
// retries failures.
const reconcileInterval = time.Second
