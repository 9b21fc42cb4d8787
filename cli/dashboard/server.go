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

	"github.com/muster/muster/cli/dashboard/session"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/proto/audit"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// So many connections may be open in all, and from one address.
const maxConnections, maxConnectionsEach = 1024, 64

const (
	// maxRequests bounds the requests of one role in progress, which are mostly live
	// pages and shells.
	maxRequests  = 32
	readTimeout  = 10 * time.Second
	writeTimeout = time.Minute
)

// Config is how a dashboard is set up.
type Config struct {
	// Addr is where it listens. Anywhere but on loopback it speaks TLS.
	Addr netip.AddrPort
	// CertFile and KeyFile are a certificate for TLS, also on loopback, in PEM.
	CertFile, KeyFile string
	// StateDir keeps the self-signed certificate, for Hostname, that is used where TLS
	// is needed and none is given.
	StateDir, Hostname string
	// Connect returns the connection that managers answer on. It is called for each
	// request of a session.
	Connect func() (grpc.ClientConnInterface, error)
	// Users lets the cluster's users sign in with their tokens. Connect must then lead to
	// the daemon's socket, the only place where a call can act as a user.
	Users bool
	// Refused is told of the changes and sign-ins that the dashboard refuses itself; may be nil.
	Refused audit.Refuser
	Log     *slog.Logger
}

// Server is a dashboard.
type Server struct {
	cfg      Config
	cert     *certificate // nil without TLS
	sessions session.Store
	mux      http.ServeMux
	roles    map[string]session.Role // by pattern
	requests [session.Admin + 1]atomic.Int32
}

// New returns a dashboard. It fails if the certificate cannot be read or made.
func New(cfg Config) (s *Server, err error) {
	s = &Server{cfg: cfg, roles: make(map[string]session.Role)}
	switch {
	case cfg.CertFile != "":
		s.cert, err = loadCertificate(cfg.CertFile, cfg.KeyFile)
	case !cfg.Addr.Addr().IsLoopback():
		s.cert, err = selfSigned(filepath.Join(cfg.StateDir, "dashboard.pem"), cfg.Hostname)
	}
	if err != nil {
		return nil, fmt.Errorf("certificate of the dashboard: %w", err)
	}
	s.register()
	return s, nil
}

// Serve answers on l, which listens at Config.Addr, until ctx is done. It closes l.
func (s *Server) Serve(ctx context.Context, l net.Listener) (err error) {
	server := &http.Server{
		Handler:        s,
		BaseContext:    func(net.Listener) context.Context { return ctx },
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		MaxHeaderBytes: maxRequest,
		// Mostly failed handshakes, with which a stranger could fill the log.
		ErrorLog: slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug),
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	l = quota.Listener(l, maxConnections, maxConnectionsEach)
	if s.cert == nil {
		err = server.Serve(l)
	} else {
		server.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: s.cert.get}
		err = server.ServeTLS(l, "", "")
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve the dashboard: %w", err)
}

// Link returns a URL that starts one session with the role. nodeAddr, which may be
// empty, is the machine's IP address for a dashboard that listens on all of them.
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
