package notify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/storetest"
)

// mailbox is the session of an SMTP server that knows the password hunter2, and any recipient but "nobody".
type mailbox struct {
	envelope []string
	received chan<- string
}

func (*mailbox) AuthMechanisms() []string { return []string{"CRAM-MD5", sasl.Plain} }
func (*mailbox) Reset()                   {}
func (*mailbox) Logout() error            { return nil }

func (b *mailbox) Auth(mechanism string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if mechanism != sasl.Plain || password != "hunter2" {
			return &smtp.SMTPError{Code: 535, Message: "wrong password " + password}
		}
		b.envelope = append(b.envelope, "login="+user)
		return nil
	}), nil
}

func (b *mailbox) Mail(from string, _ *smtp.MailOptions) error {
	b.envelope = append(b.envelope, from)
	return nil
}

func (b *mailbox) Rcpt(to string, _ *smtp.RcptOptions) error {
	if strings.HasPrefix(to, "nobody@") {
		return &smtp.SMTPError{Code: 550, Message: "no mailbox " + to}
	}
	b.envelope = append(b.envelope, to)
	return nil
}

func (b *mailbox) Data(r io.Reader) error {
	data, err := io.ReadAll(r)
	b.received <- fmt.Sprintf("Envelope: %s\r\n%s", strings.Join(b.envelope, " "), data)
	return err
}

// serveMail returns a notifier that reaches a server with STARTTLS on port 587, with TLS on 465, and without TLS on 25. Their
// certificate is for example.com.
func serveMail(t *testing.T) (*Notifier, <-chan string) {
	t.Helper()
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	config := &tls.Config{Certificates: issuer.TLS.Certificates}
	received, addrs := make(chan string, 1), make(map[string]string)
	for _, port := range []string{"587", "465", "25"} {
		server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &mailbox{received: received}, nil }))
		server.ErrorLog = log.New(io.Discard, "", 0)
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		addrs[port] = l.Addr().String()
		switch port {
		case "587":
			server.TLSConfig = config
		case "465":
			l = tls.NewListener(l, config)
		}
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { _ = l.Close() })
	}
	n := New(Config{Store: storetest.New(t), Connect: func(ctx context.Context, addr string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(addr)
		return new(net.Dialer).DialContext(ctx, "tcp", addrs[port])
	}})
	n.roots = x509.NewCertPool()
	n.roots.AddCert(issuer.Certificate())
	return n, received
}

func errorAbout(name, cause string) message {
	return message{kind: kindFindings, notifications: []*clusterpb.Notification{{Finding: &clusterpb.Finding{
		Code: "crash-loop", Severity: finding.SeverityError, Cause: cause,
		Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Name: name},
	}}}}
}

func TestMailArrivesAsText(t *testing.T) {
	n, received := serveMail(t)
	const cause = "<b>größer</b> =41\r\n.\r\nQUIT"
	for url, envelope := range map[string]string{
		"smtp://me@a.test:hunter2@example.com?to=a+b@a.test,c@a.test": "login=me@a.test me@a.test a+b@a.test c@a.test",
		"smtps://key:hunter2@example.com?from=m@a.test&to=a@a.test":   "login=key m@a.test a@a.test",
		"smtp://relay?tls=off&from=m@a.test&to=a@a.test":              "m@a.test a@a.test",
	} {
		if _, err := n.send(t.Context(), &clusterpb.Receiver{Url: url}, errorAbout("=?UTF-8?Q?a=0Ab?=ü", cause)); err != nil {
			t.Fatalf("%s: %v", url, err)
		}
		m, err := mail.ReadMessage(strings.NewReader(<-received))
		if err != nil {
			t.Fatal(err)
		}
		subject, _ := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
		if m.Header.Get("Envelope") != envelope || subject != "[muster] ERROR service = ?UTF-8?Q?a=0Ab?=ü: crash-loop" {
			t.Errorf("%s: the subject is %q, and the header is %v", url, subject, m.Header)
		}
		body, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
		if !strings.HasPrefix(m.Header.Get("Content-Type"), "text/plain") || !strings.Contains(string(body), cause) {
			t.Errorf("%s: the body is %q, and the header is %v", url, body, m.Header)
		}
	}
}

func TestMailErrorsOmitTheURL(t *testing.T) {
	n, received := serveMail(t)
	for url, want := range map[string]string{
		"smtp://me@a.test:secret@example.com?to=a@a.test":       "SMTP 535: the server rejects the login",
		"smtp://me@a.test:hunter2@example.com?to=nobody@a.test": "SMTP 550: the server rejects a recipient",
		"smtp://me@a.test:hunter2@example.com:25?to=a@a.test":   "the server does not offer STARTTLS",
		"smtps://me@a.test:hunter2@example.com:587?to=a@a.test": "the server does not use TLS",
		"smtp://me@a.test:hunter2@other.test?to=a@a.test":       "the TLS certificate is untrusted, expired or for another host",
		"smtps://me@a.test:hunter2@other.test?to=a@a.test":      "the TLS certificate is untrusted, expired or for another host",
	} {
		if _, err := n.send(t.Context(), &clusterpb.Receiver{Url: url}, message{kind: kindTest}); fmt.Sprint(err) != want || len(received) > 0 {
			t.Errorf("%s: %v, want %s", url, err, want)
		}
	}
}

func TestSilentMailServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := net.Pipe()
		n := New(Config{Store: storetest.New(t), Connect: func(context.Context, string) (net.Conn, error) { return client, nil }})
		_, err := n.send(t.Context(), &clusterpb.Receiver{Url: "smtp://mail.test?from=a@a.test&to=a@a.test"}, message{kind: kindTest})
		if !strings.HasPrefix(fmt.Sprint(err), "no response within 20s") {
			t.Error(err)
		}
	})
}
