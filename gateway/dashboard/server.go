package dashboard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/proto/audit"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// The maximum number of open connections, in total and per address.
const maxConnections, maxConnectionsPerAddr = 1024, 64

const (
	// maxRequests limits the in-flight requests, which are mostly live pages and shells. It applies to each session of
	// a signed-in user. Sessions that were started with a one-time link share one limit per role.
	maxRequests  = 32
	readTimeout  = 10 * time.Second
	writeTimeout = time.Minute
)

// Config configures a dashboard.
type Config struct {
	// Addr is the listen address. Any address other than loopback uses TLS.
	Addr netip.AddrPort
	// CertFile and KeyFile are a PEM certificate and key. They enable TLS even on loopback.
	CertFile, KeyFile string
	// StateDir stores the self-signed certificate for Hostname, which is used if TLS is required and
	// no certificate is configured.
	StateDir, Hostname string
	// Connect returns the connection to the managers' API. It is called for each request of a
	// session.
	Connect func() (grpc.ClientConnInterface, error)
	// Users lets the cluster's users sign in with their tokens or with single sign-on. Connect must then use the
	// daemon's socket, because only calls on that socket can act on behalf of a user.
	Users bool
	// Dial connects to the identity provider and to the managers' control port for single sign-on. Nil means the host's
	// network.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// RouteCertificate returns the PEM certificate and key of a host if the cluster publishes the dashboard under that
	// name, and otherwise nil. It may be nil.
	RouteCertificate func(host string) []byte
	// Context is the name of the context that Connect uses, if any. The header shows it as the cluster's name.
	Context string
	// Refused is notified when the dashboard itself rejects a sign-in, or denies a request for lack of a role or a
	// permission. It is also notified of a write without a session, the CSRF token or the right origin. It may be nil.
	Refused audit.Refuser
	Log     *slog.Logger
}

// Server is a dashboard.
type Server struct {
	cfg       Config
	cert      *certificate // nil without TLS
	sessions  session.Store
	auth      *authenticator
	mux       http.ServeMux
	byPattern map[string]ui.Route
	requests  [session.Admin + 1]atomic.Int32
	diagnoses ui.Diagnoses
	findings  ui.FindingCache
}

// New returns a dashboard. It fails if the certificate cannot be read or generated.
func New(cfg Config) (s *Server, err error) {
	s = &Server{cfg: cfg, byPattern: make(map[string]ui.Route)}
	switch {
	case cfg.CertFile != "":
		s.cert, err = loadCertificate(cfg.CertFile, cfg.KeyFile)
	case !cfg.Addr.Addr().IsLoopback():
		s.cert, err = selfSigned(filepath.Join(cfg.StateDir, "dashboard.pem"), cfg.Hostname)
	}
	if err != nil {
		return nil, fmt.Errorf("dashboard certificate: %w", err)
	}
	s.auth = newAuthenticator(cfg, s.scheme(), &s.sessions)
	s.register()
	return s, nil
}

// Serve serves on l, which listens at Config.Addr, until ctx is done. It closes l.
func (s *Server) Serve(ctx context.Context, l net.Listener) (err error) {
	server := &http.Server{
		Handler:        s,
		BaseContext:    func(net.Listener) context.Context { return ctx },
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		MaxHeaderBytes: maxRequest,
		// These errors are mostly failed handshakes. They are logged at debug level, so that an unauthenticated client
		// cannot flood the log.
		ErrorLog: slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug),
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	l = quota.Listener(l, maxConnections, maxConnectionsPerAddr)
	if s.cert == nil {
		err = server.Serve(l)
	} else {
		server.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: s.cert.get, GetConfigForClient: s.proxyConfig}
		err = server.ServeTLS(l, "", "")
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve the dashboard: %w", err)
}

// Link returns a one-time URL that starts a session with the given role. If the dashboard listens on all
// addresses, nodeAddr is the host IP address to use in the URL. It may be empty.
func (s *Server) Link(role session.Role, nodeAddr string) *nodepb.CreateDashboardLinkResponse {
	host := s.cfg.Addr.Addr().String()
	if s.cfg.Addr.Addr().IsUnspecified() {
		host = cmp.Or(nodeAddr, s.cfg.Hostname)
	}
	link := &nodepb.CreateDashboardLinkResponse{}
	if s.cfg.CertFile != "" {
		host = cmp.Or(s.cert.name(), host)
	} else if s.cert != nil {
		link.Fingerprint = fmt.Sprintf("%x", sha256.Sum256(s.cert.leaf().Raw))
	}
	link.Url = s.scheme() + "://" + net.JoinHostPort(host, strconv.Itoa(int(s.cfg.Addr.Port()))) + "/login?token=" + s.sessions.Issue(role)
	return link
}

func (s *Server) scheme() string {
	if s.cert == nil {
		return "http"
	}
	return "https"
}
