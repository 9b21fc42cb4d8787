package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
)

// fallbackDelay is the delay before the next host is tried in parallel, as in RFC 8305.
const fallbackDelay = 250 * time.Millisecond

// firstResponder returns the index of the first host to respond, or the errors from all hosts.
func firstResponder(ctx context.Context, cfg Config, hosts []endpoint.Endpoint, creds credentials.TransportCredentials) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs, done := make([]error, len(hosts)), make(chan int, len(hosts))
	for next, failed := 0, 0; failed < len(hosts); next++ {
		if next < len(hosts) {
			go func() {
				errs[next] = probe(ctx, cfg, hosts[next], creds)
				done <- next
			}()
		}
		select {
		case <-time.After(fallbackDelay):
		case i := <-done:
			if errs[i] == nil {
				return i, nil
			}
			errs[i] = unreachable(hosts[i], errs[i])
			failed++
		}
	}
	return 0, errors.Join(errs...)
}

// preface is the HTTP/2 client preface: the magic line and an empty SETTINGS frame.
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// probe opens a connection manually to get the error that gRPC hides. It waits for the first
// response byte, which is the only proof that the peer accepted our certificate.
func probe(ctx context.Context, cfg Config, to endpoint.Endpoint, creds credentials.TransportCredentials) error {
	conn, err := dialEndpoint(ctx, cfg, to)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	secure, _, err := creds.Clone().ClientHandshake(ctx, mtls.ManagerName(), conn)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(secure, preface); err != nil {
		return err
	}
	_, err = secure.Read(make([]byte, 1))
	return err
}

// noGroupRemedy is the advice for a socket that only root may open.
const noGroupRemedy = `run this as root (sudo), or grant a group root access with "group: NAME" in /etc/muster/daemon.yaml`

// unreachable returns an error for an unreachable daemon, with a suggested remedy.
func unreachable(to endpoint.Endpoint, err error) error {
	switch {
	case runtime.GOOS != "linux" && to.Scheme == endpoint.Unix:
		return fmt.Errorf(`cannot reach a muster daemon at %s (%w): the daemon runs only on Linux, so select a cluster with "muster context use" or --host ssh://NODE`, to, err)
	case to.Scheme == endpoint.Unix && errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("cannot reach the muster daemon at %s: permission denied: %s", to, socketRemedy(to.Addr))
	case runtime.GOOS == "linux" && errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("cannot reach the muster daemon at %s: permission denied: run this as root (sudo)", to)
	case to.Scheme == endpoint.Unix && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)):
		return fmt.Errorf("cannot reach the muster daemon at %s: is it running? start it with \"systemctl start muster\" or \"muster daemon\"", to)
	case errors.As(err, new(x509.UnknownAuthorityError)) && errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("cannot reach the muster daemon at %s: its certificate is not signed by the context's root CA: the daemon belongs to another cluster, or the context is out of date", to)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("cannot reach the muster daemon at %s: no response within %s: %w", to, timeoutOf(to), errdefs.ErrUnavailable)
	}
	return fmt.Errorf("cannot reach the muster daemon at %s: %w", to, rpcerror.FromWire(rpcerror.ToWire(err)))
}

// ManagerName returns the TLS server name for connections to managers. Every manager's certificate is valid for
// this name.
func ManagerName() string { return mtls.ManagerName() }
