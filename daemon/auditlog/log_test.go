package auditlog

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// reportCounter counts the node events that would be sent to the leader.
type reportCounter struct{ atomic.Int32 }

func (*reportCounter) Task(string) *clusterpb.Task { return nil }
func (r *reportCounter) Report(*eventspb.Note)     { r.Add(1) }

func newLog(dir string, size int64) *Log { return New(dir, "m1", size, slog.New(slog.DiscardHandler)) }

func start(t *testing.T, l *Log) (stop func()) {
	t.Helper()
	return NewRecorder(l, new(reportCounter)).Start(t.Context())
}

// change returns the record of the entry at index, committed at the given Unix time.
func change(index, seconds int) []*auditpb.Record {
	return []*auditpb.Record{{Time: &timestamppb.Timestamp{Seconds: int64(seconds)}, Id: strconv.Itoa(seconds), Index: uint64(index), Result: audit.OK}}
}

// readAll reads all pages.
func readAll(t testing.TB, l *Log, r *auditpb.ReadAuditRequest) (records []*auditpb.Record, warnings string) {
	t.Helper()
	for server := (&Server{Log: l}); ; {
		page, err := server.ReadAudit(context.Background(), r)
		if err != nil {
			t.Fatal(err)
		}
		records, warnings, r.Cursor = append(records, page.GetRecords()...), warnings+strings.Join(page.GetWarnings(), "\n"), page.GetCursor()
		if !page.GetMore() {
			return records, warnings
		}
	}
}

func ids(records []*auditpb.Record) string {
	var all []string
	for _, r := range records {
		all = append(all, r.GetId())
	}
	return strings.Join(all, " ")
}

func TestReplayAddsOnlyMissingRecords(t *testing.T) {
	dir := t.TempDir()
	runOnce := func(entries ...[2]int) *Log {
		l := newLog(dir, 0)
		defer start(t, l)()
		apply := l.Applying(t.Context())
		for _, e := range entries {
			apply(change(e[0], e[1]))
		}
		return l
	}
	newest := runOnce([2]int{1, 1}, [2]int{2, 2}, [2]int{3, 3}).named(changes).files
	if err := os.Truncate(newest.path(1), newest.size(1)-10); err != nil {
		t.Fatal(err)
	}
	if got, warnings := readAll(t, newLog(dir, 0), new(auditpb.ReadAuditRequest)); ids(got) != "1 2" || warnings != "" {
		t.Errorf("with a torn line: %s, %q", ids(got), warnings)
	}
	runOnce([2]int{1, 1}, [2]int{2, 2}, [2]int{3, 3}, [2]int{4, 4})
	restored := runOnce([2]int{2, 5})
	if got, warnings := readAll(t, restored, new(auditpb.ReadAuditRequest)); ids(got) != "1 2 3 4 5" || !strings.Contains(warnings, "damaged line") {
		t.Errorf("got %s, %q", ids(got), warnings)
	}
}

func TestPagesMergeTheSeries(t *testing.T) {
	l := newLog(t.TempDir(), MinSize)
	defer start(t, l)()
	const n = 60 // enough for several pages and files
	for i := range n {
		r := change(0, i)[0]
		r.Error = strings.Repeat("x", 40<<10)
		l.add([]string{changes, calls, calls}[i%3], r)
	}
	request := new(auditpb.ReadAuditRequest)
	if got, _ := readAll(t, l, request); len(got) != n || !slices.IsSortedFunc(got, audit.Compare) {
		t.Errorf("got %s", ids(got))
	}
	l.add(unauthenticatedSeries, change(0, n)[0])
	request.Wait = true
	if got, _ := readAll(t, l, request); ids(got) != "60" {
		t.Errorf("after the cursor: %s", ids(got))
	}
	at := func(seconds int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: seconds} }
	for want, r := range map[string]*auditpb.ReadAuditRequest{"7 8 9": {Since: at(7), Until: at(9)}, "27 28 29 30": {Tail: 2, Until: at(30)}} {
		if got, _ := readAll(t, l, r); ids(got) != want {
			t.Errorf("%v: %s, want %s", r, ids(got), want)
		}
	}
}

func TestFullOrHungDisk(t *testing.T) {
	for fault, warning := range map[string]string{"full": "no space left", "hangs": "is not responding"} {
		synctest.Test(t, func(t *testing.T) {
			l, mended := newLog(t.TempDir(), 0), make(chan struct{})
			l.write = func(f files, lines [][]byte) (int, error) {
				if fault == "hangs" {
					<-mended
				}
				select {
				case <-mended:
					return f.append(lines)
				default:
					return 0, syscall.ENOSPC
				}
			}
			defer start(t, l)()
			const n = 50
			apply, started := l.Applying(t.Context()), time.Now()
			for i := 1; i <= n; i++ {
				records := change(i, i)
				records[0].Error = strings.Repeat("x", 100<<10)
				apply(records)
			}
			if time.Since(started) > 0 {
				t.Errorf("%s: raft waited", fault)
			}
			if _, got := readAll(t, l, new(auditpb.ReadAuditRequest)); !strings.Contains(got, "50 of the newest") || !strings.Contains(got, warning) {
				t.Errorf("%s: warnings = %q", fault, got)
			}
			close(mended)
			time.Sleep(2 * retryPeriod)
			got, warnings := readAll(t, l, new(auditpb.ReadAuditRequest))
			if gap := got[len(got)-1]; gap.GetResult() != audit.Gap || len(got) < 40 || len(got)-1+int(gap.GetLost()) != n || warnings != "" {
				t.Errorf("%s: %s, %d lost, %q", fault, ids(got), gap.GetLost(), warnings)
			}
		})
	}
}

func TestStopDoesNotWaitForHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mended := newLog(t.TempDir(), 0), make(chan struct{})
		defer close(mended)
		l.write = func(_ files, lines [][]byte) (int, error) { <-mended; return len(lines), nil }
		l.add(calls, change(0, 1)[0])
		started := time.Now()
		if start(t, l)(); time.Since(started) != flushTimeout {
			t.Errorf("stopping took %s", time.Since(started))
		}
	})
}

func TestUnauthenticatedFloodEvictsOnlyItsOwnRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, minutes, each = 4 << 20, 3, 5000
		dir, leader := t.TempDir(), new(reportCounter)
		r := NewRecorder(newLog(dir, size), leader)
		defer r.Start(t.Context())()
		reject := func(p call.Principal) {
			_ = r.Unary(call.NewContext(t.Context(), p), "/x.Y/Z", nil, func() error { return errdefs.ErrPermissionDenied })
		}
		reject(call.Principal{Kind: call.Person, User: "alice"})
		for range minutes {
			for i := range each {
				reject(call.Principal{Kind: call.Anonymous, Addr: fmt.Sprintf("10.0.0.%d:%d", i%200, i)})
			}
			time.Sleep(limitPeriod + time.Second)
		}
		all, _ := readAll(t, r.Log, new(auditpb.ReadAuditRequest))
		if all[0].GetCall().GetUser() != "alice" || leader.Load() != 1 {
			t.Errorf("the first record is %v, and %d were sent to the leader", all[0], leader.Load())
		}
		last, _ := readAll(t, r.Log, &auditpb.ReadAuditRequest{Since: timestamppb.New(time.Now().Add(-limitPeriod - time.Second))})
		counted := 0
		for _, rec := range last {
			counted += max(1, int(rec.GetLost()))
		}
		if counted != each || len(last) > 1200 {
			t.Errorf("%d records account for %d rejections in the last minute", len(last), counted)
		}
		f, total := r.Log.named(unauthenticatedSeries).files, int64(0)
		numbers, _ := f.list()
		for _, n := range numbers {
			total += f.size(n)
		}
		if total > size/16 || total < size/32 || numbers[0] == 1 {
			t.Errorf("the files %v take %d bytes", numbers, total)
		}
		if _, got := readAll(t, r.Log, &auditpb.ReadAuditRequest{Cursor: map[string]*auditpb.Position{unauthenticatedSeries: {File: 1}}}); !strings.Contains(got, "was removed") {
			t.Errorf("warnings for a reader that fell behind = %q", got)
		}
	})
}

func TestLargestRecordCanBeRead(t *testing.T) {
	long := strings.Repeat(`"`, 600)
	r := &auditpb.Record{Time: timestamppb.Now(), Id: "a", Error: long, Request: map[string]string{long: long}}
	for range 500 {
		r.Objects = append(r.Objects, &auditpb.Object{Name: long, Id: long})
	}
	audit.Bound(r)
	if line, err := encode(r); err != nil || decode(line) == nil {
		t.Errorf("%d bytes: %v", len(line), err)
	}
}

// FuzzRead checks that reading terminates and finds an appended record, for any file content and
// cursor. It also checks that a filter only removes records.
func FuzzRead(f *testing.F) {
	line, _ := encode(change(1, 1)[0])
	f.Add(line, uint64(0), "result=ok")
	f.Add(line[:20], uint64(7), "object=web")
	f.Add(append(bytes.Repeat([]byte{0}, 100), "\n\n{}\n"+`{"time":"`...), uint64(1<<63), "user")
	f.Fuzz(func(t *testing.T, content []byte, offset uint64, term string) {
		dir := t.TempDir()
		l := newLog(dir, 0)
		if err := os.WriteFile(filepath.Join(dir, "calls-00000001.jsonl"), content, 0o600); err != nil {
			t.Fatal(err)
		}
		readAll(t, l, &auditpb.ReadAuditRequest{Cursor: map[string]*auditpb.Position{calls: {File: 1, Offset: offset}}})
		if _, err := l.named(calls).files.append([][]byte{line}); err != nil {
			t.Fatal(err)
		}
		all, _ := readAll(t, l, new(auditpb.ReadAuditRequest))
		if last, _ := readAll(t, l, &auditpb.ReadAuditRequest{Tail: 1}); ids(last) != "1" || ids(all[len(all)-1:]) != "1" {
			t.Errorf("all records = %s, last records = %s", ids(all), ids(last))
		}
		if filter, err := audit.ParseFilter([]string{term}); err == nil {
			got, _ := readAll(t, l, &auditpb.ReadAuditRequest{Filters: []string{term}})
			if want := slices.DeleteFunc(all, func(r *auditpb.Record) bool { return !filter.Match(r) }); ids(got) != ids(want) {
				t.Errorf("%q selects %s, want %s", term, ids(got), ids(want))
			}
		}
	})
}
