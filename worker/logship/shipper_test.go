package logship

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/worker/logship/driver"
	"github.com/muster/muster/worker/tasklog"
)

// node has one exited container, t1 of service web, and acts as its log driver.
type node struct {
	*Shipper
	t        *testing.T
	stateDir string
	log      strings.Builder
	stop     func()
	waiting  int64 // bytes of other removed containers

	mu      sync.Mutex
	respond func([]driver.Line) error // nil accepts all
	got     []driver.Line
}

func refuse([]driver.Line) error { return errors.New("connection refused") }

func (n *node) Close() {}

func (n *node) Send(_ context.Context, lines []driver.Line) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.respond != nil {
		if err := n.respond(lines); err != nil {
			return err
		}
	}
	n.got = append(n.got, lines...)
	return nil
}

func (n *node) respondWith(respond func([]driver.Line) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.respond = respond
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newNode(t *testing.T, driverName string) *node {
	t.Helper()
	n := &node{t: t, stateDir: t.TempDir()}
	n.open()
	must(t, n.Add(Container{Env: []string{"ZONE=a", "PASSWORD=b"}, Task: &clusterpb.Task{Id: "t1", ServiceName: "web", Slot: 1, Spec: &clusterpb.TaskSpec{
		Log: &clusterpb.LogDriver{Name: driverName, Options: map[string]string{"env": "ZONE", "tag": "{{.Name}}"}},
	}}}))
	must(t, os.WriteFile(filepath.Join(n.dir("t1"), "ended"), nil, 0o600))
	return n
}

func (n *node) open() {
	n.Shipper = New(Config{StateDir: n.stateDir, Log: slog.New(slog.NewTextHandler(&n.log, nil))})
}

// write creates a log file with the records numbered from first to last. Each record's text is its number.
func (n *node) write(first, last int, flag string) {
	var b []byte
	for i := first; i <= last; i++ {
		b = fmt.Appendf(b, "2026-01-02T03:04:05.%09dZ stdout %s %d\n", i, flag, i)
	}
	must(n.t, os.WriteFile(filepath.Join(n.dir("t1"), fmt.Sprint(first, ".log")), b, 0o600))
}

// start starts a new daemon, which finds that t1 was removed. The forwarder of a removed container never waits for
// inotify, so the fake clock can advance.
func (n *node) start(respond func([]driver.Line) error) {
	n.open()
	n.respondWith(respond)
	n.forwarders["t1"].driver = n
	if n.waiting > 0 {
		n.forwarders["other"] = &forwarder{deadline: time.Now(), size: n.waiting}
	}
	must(n.t, n.Remove("t1"))
	ctx, cancel := context.WithCancel(n.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = n.Run(ctx) })
	n.stop = func() { cancel(); wg.Wait() }
	n.t.Cleanup(n.stop)
}

// after lets time pass, and checks the warning and whether the log is still kept.
func (n *node) after(d time.Duration, kept bool, warning string) {
	n.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if err := n.Trouble(n.t.Context()); (err != nil || warning != "") && fmt.Sprint(err) != warning {
		n.t.Errorf("the warning is %v, want %q", err, warning)
	}
	if ids, _ := tasklog.Tasks(n.stateDir); len(ids) > 0 != kept {
		n.t.Errorf("logs of %v are kept, want any: %v", ids, kept)
	}
}

func (n *node) texts() (texts []string) {
	for _, l := range n.got {
		texts = append(texts, string(l.Text))
	}
	return texts
}

const refused = "service web: fluentd at tcp://127.0.0.1:24224: connection refused"

func TestEachLineArrivesOnceAcrossOutageAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "fluentd")
		n.write(1, 700, "P")
		n.write(701, 702, "F")
		n.start(func([]driver.Line) error { n.respond = refuse; return nil })
		n.after(time.Minute, true, refused)
		n.stop()
		n.start(refuse)
		n.after(time.Minute, true, refused)
		n.respondWith(nil)
		n.after(2*maxRetryWait, false, "")
		if len(n.got) != 702 || n.got[701].Piece != nil {
			t.Fatalf("%d lines arrived, want 701 pieces and a complete line", len(n.got))
		}
		for i, l := range n.got[:701] {
			want := driver.Piece{ID: n.got[0].Piece.ID, Ordinal: i + 1, Last: i == 700}
			if string(l.Text) != fmt.Sprint(i+1) || *l.Piece != want {
				t.Fatalf("got %s as %+v, want %+v", l.Text, l.Piece, want)
			}
		}
	})
}

func TestLinesLostToRotationAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "fluentd")
		n.write(43, 44, "F")
		n.start(nil)
		n.after(time.Minute, false, "service web: 10 or more lines dropped: "+rotated)
		if want := []string{"muster: 42 lines dropped: " + rotated, "43", "44"}; !slices.Equal(n.texts(), want) {
			t.Errorf("got %q, want %q", n.texts(), want)
		}
		n.after(dropsShownFor, false, "")
	})
}

func TestRejectedLinesDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "otlp")
		n.write(1, 501, "F")
		n.start(func(lines []driver.Line) error {
			n.respond = nil
			return &driver.RejectedError{Lines: len(lines), Reason: "too old"}
		})
		n.after(time.Minute, false, "service web: 100 or more lines dropped: "+rejected)
		if got := strings.Join(n.texts(), " "); got != "501" {
			t.Errorf("got %s, want 501", got)
		}
	})
}

func TestBatchesShrinkToReceiverLimit(t *testing.T) {
	for _, tooMuch := range []error{context.DeadlineExceeded, &driver.RejectedError{TooLarge: true}} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "otlp")
			n.write(1, 600, "F")
			n.start(func(lines []driver.Line) error {
				if len(lines) > 20 {
					return tooMuch
				}
				return nil
			})
			n.after(time.Minute, false, "")
			if len(n.got) != 600 {
				t.Errorf("%v: %d of 600 lines arrived", tooMuch, len(n.got))
			}
		})
	}
}

func TestCheckpointSaveFailureDoesNotDelayDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "otlp")
		n.write(1, 600, "F")
		must(t, os.Mkdir(filepath.Join(n.dir("t1"), checkpointName), 0o700))
		n.start(nil)
		n.after(0, false, "")
	})
}

func TestLogsOfRemovedContainersExpire(t *testing.T) {
	for name, wait := range map[string]func(*node){
		"an hour passes": func(n *node) {
			n.start(refuse)
			n.after(keepRemoved-time.Second, true, refused)
		},
		"size limit exceeded": func(n *node) {
			n.waiting = maxRemovedBytes
			n.start(refuse)
		},
		"node leaves the cluster": func(n *node) {
			n.start(refuse)
			n.stop()
			n.Drain(n.t.Context())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, "fluentd")
				n.write(1, 600, "F")
				wait(n)
				n.after(lastChance, false, "service web: 100 or more lines dropped: "+abandoned)
				if !strings.Contains(n.log.String(), "service=web lines=600 ") {
					t.Errorf("the exact count is not in the log:\n%s", &n.log)
				}
			})
		})
	}
}

func TestDetailsOfTheLocalDriver(t *testing.T) {
	n := newNode(t, "")
	n.write(1, 1, "F")
	for details, want := range map[bool]string{false: "map[]", true: "map[ZONE:a tag:web.1.t1]"} {
		var got string
		must(t, n.Read(t.Context(), "t1", &logspb.LogOptions{Tail: -1, Details: details}, func(m *logspb.LogMessage) error {
			got = fmt.Sprint(m.GetAttrs())
			return nil
		}))
		if got != want {
			t.Errorf("with details %v: got %s, want %s", details, got, want)
		}
	}
}

func TestRetryAfterDelaysTheNextAttempt(t *testing.T) {
	for requested, want := range map[time.Duration]time.Duration{30 * time.Second: 30 * time.Second, 24 * time.Hour: maxRetryAfter} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "otlp")
			n.write(1, 1, "F")
			n.start(func([]driver.Line) error {
				n.respond = nil
				return &driver.StatusError{Reason: "HTTP 429", RetryAfter: requested}
			})
			n.after(want, true, "service web: otlp at http://127.0.0.1:4318/v1/logs: the receiver returned HTTP 429")
			n.after(maxRetryWait, false, "")
		})
	}
}
