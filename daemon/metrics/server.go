// Package metrics serves a daemon's /metrics to Prometheus, over TLS with the node's
// certificate. It uses no global registry, since tests run many nodes in one process.
package metrics

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/muster/muster/internal/metric"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/internal/repeat"
)

// Limits on the daemon resources that clients can use.
const (
	maxConnections, maxConnectionsEach = 128, 16
	maxScrapes                         = 4
	maxHeader                          = 8 << 10
	readTimeout, writeTimeout          = 10 * time.Second, 30 * time.Second
)

// Server serves the metrics of one daemon.
type Server struct {
	cfg    Config
	log    *slog.Logger
	member atomic.Pointer[Member] // nil while the node is not in a cluster
	warned repeat.Filter
	bound  chan struct{}
}

// New returns a server for a valid configuration; nil if it has no address.
func New(cfg Config, log *slog.Logger) *Server {
	if cfg.Addr == "" {
		return nil
	}
	return &Server{cfg: cfg, log: log, bound: make(chan struct{})}
}

// Export serves the metrics of m until ctx is done.
func (s *Server) Export(ctx context.Context, m Member) error {
	s.member.Store(&m)
	defer s.member.Store(nil)
	if m.Manager != nil {
		return m.Manager.Run(ctx)
	}
	<-ctx.Done()
	return nil
}

// Run listens and serves until ctx is done.
func (s *Server) Run(ctx context.Context) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.cfg.Addr)
	if err != nil {
		return fmt.Errorf("--metrics-addr: %w", err)
	}
	close(s.bound)
	return s.serve(ctx, l)
}

// Listening returns a channel that is closed once Run has bound the address.
func (s *Server) Listening() <-chan struct{} { return s.bound }

func (s *Server) serve(ctx context.Context, l net.Listener) error {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.guard(s.handler()))
	server := &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: readTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug), // debug level: any client can cause errors
	}
	// Disable keep-alives. A certificate is verified only once per connection, so a reused connection could stay open
	// after the certificate has expired.
	server.SetKeepAlivesEnabled(false)
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	l = quota.Listener(l, maxConnections, maxConnectionsEach)
	err := server.Serve(tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: s.tlsConfig}))
	if !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve metrics: %w", err)
	}
	return nil
}

func (s *Server) handler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		metric.Collector(func(out metric.Out) {
			if m := s.member.Load(); m != nil {
				m.collect(out)
			}
		}),
	)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: maxScrapes})
}

func (s *Server) tlsConfig(*tls.ClientHelloInfo) (*tls.Config, error) {
	m := s.member.Load()
	if m == nil {
		return nil, errors.New("this node has no certificate: it is in no cluster")
	}
	authorities, err := s.cfg.clientCAs()
	s.warn(err)
	c := &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{m.Credentials().Certificate}, ClientCAs: authorities,
	}
	if s.cfg.ClientCA != "" {
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return c, nil
}

func (s *Server) guard(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		admitted, err := s.cfg.isAuthorized(r)
		s.warn(err)
		if !admitted {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "present the bearer token from --metrics-token-file, or a client certificate signed by --metrics-client-ca", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// warn logs why a file cannot be used. It suppresses repeats, because every request reads the file.
func (s *Server) warn(err error) {
	if err == nil {
		return
	}
	if _, due := s.warned.Pass(err.Error()); due {
		s.log.Warn("rejecting metrics scrapes", "err", err)
	}
}
