package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/muster/muster/internal/finding/receiver"
	"github.com/muster/muster/internal/retryafter"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	sendTimeout = 10 * time.Second
	// mailTimeout is longer, because SMTP takes many round trips, and servers delay their greeting to deter spam.
	mailTimeout = 20 * time.Second
)

// send sends one message. Its error contains neither the URL nor text from the response, which may repeat the URL.
func (n *Notifier) send(ctx context.Context, r *clusterpb.Receiver, m message) (retryAfter time.Duration, _ error) {
	m.clusterID, m.open = n.cfg.Store.State().Cluster().GetId(), len(r.GetOpen())
	format := receiver.Format(r.GetSpec(), r.GetUrl())
	if format == clusterpb.ReceiverSpec_FORMAT_EMAIL {
		ctx, cancel := context.WithTimeout(ctx, mailTimeout)
		defer cancel()
		return 0, n.sendMail(ctx, r.GetUrl(), m)
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if format == clusterpb.ReceiverSpec_FORMAT_TELEGRAM {
		return n.sendTelegram(ctx, r.GetUrl(), m)
	}
	return n.post(ctx, r, format, m)
}

func (n *Notifier) post(ctx context.Context, r *clusterpb.Receiver, format clusterpb.ReceiverSpec_Format, m message) (retryAfter time.Duration, _ error) {
	header, body, err := encode(m, format)
	if err != nil {
		return 0, err
	}
	if m.kind == kindHeartbeat && n.isQuotaLow(ctx, r) {
		return 0, errQuota
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.GetUrl(), bytes.NewReader(body))
	if err != nil {
		return 0, redact(err, "HTTP")
	}
	if format == clusterpb.ReceiverSpec_FORMAT_DISCORD { // the same webhook's Slack-compatible URL takes another payload
		request.URL.Path = strings.TrimSuffix(request.URL.Path, "/slack")
	}
	request.Header = header
	response, err := n.do(request)
	if err != nil {
		return 0, redact(err, "HTTP")
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 {
		return 0, nil
	}
	return retryafter.Of(response.Header), statusError(response.StatusCode)
}

func (n *Notifier) do(request *http.Request) (*http.Response, error) {
	request.Header.Set("User-Agent", "muster")
	client := http.Client{Transport: n.transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return client.Do(request) //nolint:gosec // an admin has chosen the URL
}

// statusError is the HTTP status with which a receiver has rejected a message.
type statusError int

func (e statusError) Error() string {
	status := strings.TrimSpace(fmt.Sprintf("HTTP %d %s", int(e), http.StatusText(int(e))))
	if e/100 == 3 {
		status += " (redirects are not followed)"
	}
	return status
}

// redact replaces a request's error with a fixed text. Even the host name can be the secret part of a URL.
func redact(err error, protocol string) error {
	var errno syscall.Errno
	switch {
	case errors.As(err, new(*net.DNSError)):
		return errors.New("the host name cannot be resolved")
	case os.IsTimeout(err):
		return fmt.Errorf("no response within %s", sendTimeout)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return errors.New("the TLS certificate is untrusted, expired or for another host")
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return errors.New("the server does not use TLS")
	case errors.As(err, &errno):
		return errno
	}
	return fmt.Errorf("the connection failed without a valid %s response", protocol)
}
