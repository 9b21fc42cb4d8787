package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/finding/receiver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestErrorsOmitTheURL(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/", http.StatusTemporaryRedirect)
		case r.URL.Path == "/abort":
			panic(http.ErrAbortHandler)
		case password != "token":
			http.Error(w, r.URL.Path, http.StatusForbidden)
		}
	})
	plain, secure, closed := httptest.NewServer(handler), httptest.NewTLSServer(handler), httptest.NewServer(handler)
	defer plain.Close()
	defer secure.Close()
	closed.Close()
	n := New(Config{Store: storetest.New(t), Connect: func(ctx context.Context, addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, "127.0.0.1:") {
			return nil, &net.DNSError{Name: addr}
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}})
	host := plain.Listener.Addr().String()
	for url, want := range map[string]string{
		"http://:token@" + host: "<nil>",
		"https://" + host:       "the server does not use TLS",
		"http://secret.invalid": "the host name cannot be resolved",
		plain.URL + "/secret":   "HTTP 403 Forbidden",
		plain.URL + "/moved":    "HTTP 307 Temporary Redirect (redirects are not followed)",
		plain.URL + "/abort":    "the connection failed without a valid HTTP response",
		secure.URL:              "the TLS certificate is untrusted, expired or for another host",
		closed.URL:              "connection refused",
	} {
		if _, err := n.send(t.Context(), &clusterpb.Receiver{Url: url}, message{kind: kindTest}); fmt.Sprint(err) != want {
			t.Errorf("%s: %v, want %s", url, err, want)
		}
	}
}

// Python's HTTP server responds to a TLS handshake with an error page that has no status line.
func TestServerWithoutTLSOrStatusLine(t *testing.T) {
	n := New(Config{Store: storetest.New(t), Connect: func(context.Context, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, server) }()
		go func() { _, _ = io.WriteString(server, "<!DOCTYPE HTML>") }()
		return client, nil
	}})
	if _, err := n.send(t.Context(), &clusterpb.Receiver{Url: "https://hook.test"}, message{kind: kindTest}); fmt.Sprint(err) != "the server does not use TLS" {
		t.Error(err)
	}
}

// FuzzTextStaysText puts a user's text into every field of a finding.
func FuzzTextStaysText(f *testing.F) {
	for _, s := range []string{"<!channel> &lt; *bold* ```` @everyone", "a\r\nX-Click: b", "=?UTF-8?Q?a=0Ab?=", "\xff\x1b[2Jü", strings.Repeat("é", 500), strings.Repeat("x", 9000)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		n := &clusterpb.Notification{Finding: truncate(&clusterpb.Finding{
			Code: s, Key: s, PeerId: s, Cause: s, Remedy: s, Commands: []string{s}, Subject: &clusterpb.FindingSubject{Id: s, Name: s},
		}, time.Now())}
		if size := proto.Size(n); size*maxQueue > state.MaxCommand {
			t.Errorf("a notification has %d bytes", size)
		}
		for _, count := range []int{1, 2, maxBatch} {
			m := message{kind: kindFindings, notifications: slices.Repeat([]*clusterpb.Notification{n}, count)}
			header, body, _ := encode(m, clusterpb.ReceiverSpec_FORMAT_NTFY)
			title, _ := new(mime.WordDecoder).DecodeHeader(header.Get("X-Title"))
			if title != m.title() || !httpguts.ValidHeaderFieldValue(header.Get("X-Title")) || len(body) >= 4096 || !utf8.Valid(body) {
				t.Errorf("ntfy gets %q and %q", header, body)
			}
			_, body, _ = encode(m, clusterpb.ReceiverSpec_FORMAT_SLACK)
			slack := slackMessage{Markup: true}
			if err := json.Unmarshal(body, &slack); err != nil || slack.Markup || strings.ContainsAny(slack.Text, "<>") {
				t.Errorf("Slack gets %s", body)
			}
			if content := toDiscord(m).Content; len(content) > 2000 || strings.Count(content, "```") != 2 {
				t.Errorf("Discord gets %s", content)
			}
			if telegram := toTelegram(m, receiver.Telegram{}); telegram.Entities[0].Length > 4096 || !utf8.ValidString(telegram.Text) {
				t.Errorf("Telegram gets %s", telegram.Text)
			}
		}
	})
}
