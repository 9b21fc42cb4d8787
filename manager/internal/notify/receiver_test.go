package notify

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func (f *fixture) replaceReceiver(spec *clusterpb.ReceiverSpec, url string) {
	spec.Name = "other"
	f.propose(state.DeleteReceiver("ops"))
	f.propose(state.CreateReceiver(spec, url))
}

func TestErrorsOnly(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.replaceReceiver(&clusterpb.ReceiverSpec{ErrorsOnly: true}, "http://other")
		f.pass(time.Minute, "a", "b")
		f.pass(time.Second, "a", "b!")
		f.pass(time.Minute, "a", "b")
		f.expect()
		f.pass(time.Minute, "a!", "b")
		f.pass(time.Minute, "a", "b")
		f.expect("started a")
		f.pass(time.Minute)
		f.expect("ended a")
	})
}

func TestErrorsOnlyIncludesLostWrites(t *testing.T) {
	r, now := &clusterpb.Receiver{Spec: &clusterpb.ReceiverSpec{ErrorsOnly: true}}, time.Now()
	known := func(*clusterpb.Finding) bool { return false }
	for code, want := range map[string]int{"failed-over": 1, "standby-stale": 0} {
		d, current := damper{}, []*clusterpb.Finding{{Code: code, Severity: finding.SeverityWarning}}
		d.observe(current, known, now)
		d.observe(current, known, now.Add(startHold))
		if got := plan(r, d, known, now.Add(startHold)); len(got) != want {
			t.Errorf("%s: got %v, want %d notifications", code, got, want)
		}
	}
}

func TestRejectedHeartbeatDelaysOnlyHeartbeats(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.status, f.retryAfter = http.StatusTooManyRequests, "3600"
		f.replaceReceiver(&clusterpb.ReceiverSpec{Heartbeat: durationpb.New(time.Minute)}, "http://other")
		f.pass(5 * time.Minute)
		if f.requests != 1 {
			f.Errorf("%d heartbeats despite Retry-After, want 1", f.requests)
		}
		f.status = 0
		f.pass(10*time.Second, "a!")
		f.expect("started a")
	})
}

func TestHeartbeatsLeaveTheDailyQuotaToFindings(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.replaceReceiver(&clusterpb.ReceiverSpec{Format: clusterpb.ReceiverSpec_FORMAT_JSON, Heartbeat: durationpb.New(time.Minute)}, "https://ntfy.sh/topic")
		f.pass(45 * time.Minute)
		if f.requests != 2 {
			f.Errorf("%d heartbeats, want 2", f.requests)
		}
	})
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestDiscordURLsWorkWithTheDefaultFormat(t *testing.T) {
	n := &Notifier{cfg: Config{Store: storetest.New(t)}, transport: transportFunc(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		if r.URL.Path != "/api/webhooks/1/token" || !strings.Contains(string(body), `"content":"`) || !strings.Contains(string(body), `"allowed_mentions":{"parse":[]}`) {
			t.Errorf("%s gets %s", r.URL, body)
		}
		return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, err
	})}
	for _, url := range []string{"https://discord.com/api/webhooks/1/token?thread_id=2", "https://canary.discordapp.com/api/webhooks/1/token/slack"} {
		if _, err := n.send(t.Context(), &clusterpb.Receiver{Url: url}, message{kind: kindTest}); err != nil {
			t.Error(err)
		}
	}
}

func TestEscalationPassesTheLimitOfOpenFindings(t *testing.T) {
	r := &clusterpb.Receiver{Open: make(map[string]*clusterpb.Finding)}
	for i := range maxOpen {
		r.Open[strconv.Itoa(i)] = &clusterpb.Finding{Severity: finding.SeverityWarning}
	}
	failing := &history{finding: &clusterpb.Finding{Severity: finding.SeverityError}, present: true, active: true}
	got := plan(r, damper{"7": failing, "new": failing}, func(*clusterpb.Finding) bool { return true }, time.Now())
	if len(got) != 1 || got[0].GetFindingId() != "7" {
		t.Errorf("planned %v, want only the escalation", got)
	}
}

func TestHeartbeatsStopAtHalfOfAnNtfyQuota(t *testing.T) {
	const quota = 6
	used := 0
	n := &Notifier{cfg: Config{Store: storetest.New(t)}, transport: transportFunc(func(r *http.Request) (*http.Response, error) {
		body := ""
		if r.Method == http.MethodPost {
			used++
		} else if r.URL.Path == "/v1/account" {
			body = fmt.Sprintf(`{"stats":{"messages":%d,"messages_remaining":%d}}`, used, quota-used)
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
	})}
	r := &clusterpb.Receiver{Spec: &clusterpb.ReceiverSpec{Format: clusterpb.ReceiverSpec_FORMAT_NTFY}, Url: "http://ntfy.test/topic"}
	for i := range quota {
		if _, err := n.send(t.Context(), r, message{kind: kindHeartbeat}); errors.Is(err, errQuota) != (i >= quota/2) {
			t.Errorf("heartbeat %d: %v", i, err)
		}
	}
	if _, err := n.send(t.Context(), r, message{kind: kindTest}); err != nil || used != quota/2+1 {
		t.Errorf("%d messages, %v", used, err)
	}
}
