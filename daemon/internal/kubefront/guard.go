package kubefront

import (
	"context"
	"encoding/json"
	"log"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/httpproxy"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/audit"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/userkey"
)

// recheckPeriod is the interval at which the credential of an open request is verified again.
const recheckPeriod = time.Second

type callerKey struct{}

// guard passes authenticated requests to next, and cancels them when their credential becomes invalid. Anonymous health
// and version requests also pass. Unless the node is a manager, guard rejects all requests.
func (s Server) guard(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !s.IsManager() {
			unavailable(w, "this node is not a manager, and only managers serve the Kubernetes API")
			return
		}
		if isAnonymousProbe(r) {
			next.ServeHTTP(w, r)
			return
		}
		caller, recheck, err := s.authenticate(r)
		switch {
		case errdefs.IsUnavailable(err):
			unavailable(w, errtext.Line(err))
			return
		case err != nil:
			s.Refused.Refuse(r.Context(), caller, audit.KubeAPI, errtext.Line(err))
			w.Header().Set("Connection", "close")
			writeStatus(w, http.StatusUnauthorized, "Unauthorized", errtext.Line(err))
			return
		}
		ctx, cancel := context.WithCancel(context.WithValue(r.Context(), callerKey{}, caller))
		defer cancel()
		go func() {
			defer cancel()
			for wait.Sleep(ctx, recheckPeriod) && recheck() == nil {
			}
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
	}
}

// isAnonymousProbe reports whether r is a health or version request without a credential, such as a load balancer's.
func isAnonymousProbe(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Authorization") == "" && len(r.TLS.PeerCertificates) == 0 &&
		slices.Contains([]string{"/healthz", "/livez", "/readyz", "/version"}, r.URL.EscapedPath())
}

// authenticate identifies the caller by a user's certificate or else by a token. If it rejects the caller, it returns
// the caller's identity together with the error. The function recheck returns an error once the credential is revoked.
func (s Server) authenticate(r *http.Request) (caller call.Principal, recheck func() error, err error) {
	credentialID, ok := mtls.UserKey(*r.TLS)
	if !ok {
		anonymous := call.Principal{Kind: call.Anonymous, Addr: r.RemoteAddr}
		scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		if !strings.EqualFold(scheme, "Bearer") {
			return anonymous, nil, errdefs.ErrUnauthenticated.WithMessage(`a user's token or certificate is required: run "muster kube config"`)
		}
		secret = strings.TrimSpace(secret)
		if isJWT(secret) {
			if caller, recheck, err = s.AuthenticatePod(r.Context(), secret); err != nil {
				return anonymous, nil, err
			}
			caller.Addr = r.RemoteAddr
			return caller, recheck, nil
		}
		token, err := userkey.ParseToken(secret)
		if err != nil {
			return anonymous, nil, err
		}
		credentialID = token.ID()
	}
	caller, err = s.Users.Authenticate(r.Context(), call.Principal{Kind: call.Person, CredentialID: credentialID, Addr: r.RemoteAddr})
	return caller, func() error { return s.Users.Valid(credentialID) }, err
}

// isJWT distinguishes a pod's token from a user's, which has no dots.
func isJWT(token string) bool { return strings.Count(token, ".") == 2 }

// newProxy returns the handler that forwards requests, including upgrades to WebSocket and SPDY. If a response has no
// Content-Length, as with a watch, the handler flushes after each write.
func newProxy(transport http.RoundTripper, errorLog *log.Logger) http.Handler {
	proxy := &httputil.ReverseProxy{
		Transport: transport, ErrorLog: errorLog,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "muster-kube"
			for _, name := range []string{"Authorization", kubename.UserHeader, kubename.CredentialHeader, kubename.AddrHeader} {
				r.Out.Header.Del(name)
			}
			if caller, ok := r.In.Context().Value(callerKey{}).(call.Principal); ok {
				r.Out.Header.Set(kubename.UserHeader, caller.User)
				r.Out.Header.Set(kubename.CredentialHeader, caller.CredentialID)
				r.Out.Header.Set(kubename.AddrHeader, caller.Addr)
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			writeStatus(w, http.StatusServiceUnavailable, "ServiceUnavailable", "muster-kube did not respond; see the daemon's log: "+err.Error())
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { httpproxy.Serve(proxy, w, r) })
}

// unavailable rejects a request that has had no effect. Retry-After makes Kubernetes' clients repeat it.
func unavailable(w http.ResponseWriter, message string) {
	w.Header().Set("Retry-After", "1")
	writeStatus(w, http.StatusServiceUnavailable, "ServiceUnavailable", message)
}

// status is the Status object of Kubernetes.
type status struct {
	Kind       string   `json:"kind"`
	APIVersion string   `json:"apiVersion"`
	Metadata   struct{} `json:"metadata"`
	Status     string   `json:"status"`
	Message    string   `json:"message"`
	Reason     string   `json:"reason"`
	Code       int      `json:"code"`
}

func writeStatus(w http.ResponseWriter, code int, reason, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(status{Kind: "Status", APIVersion: "v1", Status: "Failure", Message: message, Reason: reason, Code: code}) //nolint:errchkjson // fails only if the client is gone
}
