package notify

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/storetest"
)

// sendToBotAPI sends a message to a server that has the given handler.
func sendToBotAPI(t *testing.T, m message, handler http.HandlerFunc) (time.Duration, error) {
	t.Helper()
	server := httptest.NewServer(handler)
	defer server.Close()
	n := New(Config{Store: storetest.New(t), Connect: func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}})
	return n.send(t.Context(), &clusterpb.Receiver{
		Spec: &clusterpb.ReceiverSpec{Format: clusterpb.ReceiverSpec_FORMAT_TELEGRAM},
		Url:  server.URL + "/bot12:hunter2/sendMessage?chat_id=-100&message_thread_id=7",
	}, m)
}

// The parameters are those of https://core.telegram.org/bots/api#sendmessage. Entities count UTF-16 code units.
func TestTelegramMessageIsPreformatted(t *testing.T) {
	const cause = "🔥 @admin /stop <b>*x*</b> https://a.test"
	_, err := sendToBotAPI(t, errorAbout("web", cause), func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 1<<20)
		text := r.FormValue("text")
		if r.URL.Path != "/bot12:hunter2/sendMessage" || !strings.HasPrefix(text, "ERROR service web: crash-loop\nCause: "+cause) {
			t.Errorf("%s gets %q", r.URL.Path, text)
		}
		for name, want := range map[string]string{
			"chat_id": "-100", "message_thread_id": "7", "parse_mode": "", "link_preview_options": `{"is_disabled":true}`,
			"entities": fmt.Sprintf(`[{"type":"pre","offset":0,"length":%d}]`, len(utf16.Encode([]rune(text)))),
		} {
			if got := r.FormValue(name); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
		_, _ = io.WriteString(w, `{"ok":true,"result":{"message_id":1,"date":1,"chat":{"id":-100,"type":"supergroup"}}}`)
	})
	if err != nil {
		t.Error(err)
	}
}

func TestTelegramErrorsOmitTheToken(t *testing.T) {
	for _, tt := range []struct {
		status     int
		parameters string
		want       string
	}{
		{401, `{}`, "0s HTTP 401 Unauthorized: check the bot's token"},
		{400, `{}`, "0s HTTP 400 Bad Request: check chat_id, and that the bot may write to that chat"},
		{400, `{"migrate_to_chat_id":-1001234567890}`, "0s the group has become a supergroup: add the receiver again with chat_id=-1001234567890"},
		{429, `{"retry_after":31}`, "31s HTTP 429 Too Many Requests"},
		{502, `<html>`, "0s HTTP 502 Bad Gateway"},
		{200, `<html>`, "0s the connection failed without a valid Bot API response"},
	} {
		retryAfter, err := sendToBotAPI(t, message{kind: kindTest}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(tt.status)
			fmt.Fprintf(w, `{"ok":false,"error_code":%d,"description":"hunter2","parameters":%s}`, tt.status, tt.parameters)
		})
		if got := fmt.Sprint(retryAfter, " ", err); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
