package backups

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// fault is the way in which the server fails the requests of a method.
type fault int

const (
	denies fault = iota + 1
	// hangs executes the request but never responds.
	hangs
)

// scene is a leader and an S3 server, on a fake clock.
type scene struct {
	*testing.T
	store     *raftstore.Store
	key       *age.X25519Identity
	resign    func()
	scheduler *Scheduler

	mu      sync.Mutex
	objects map[string][]byte
	faults  map[string]fault
	puts    int
}

func inScene(t *testing.T, f func(*scene)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		key, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		s := &scene{T: t, store: storetest.New(t), key: key, objects: map[string][]byte{}}
		s.propose(state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Format: format.Newest}), state.PutFile(&raftpb.PutFile{
			Id: "f1", Spec: &clusterpb.FileSpec{Kind: clusterpb.FileKind_FILE_KIND_SECRET, Name: "key"},
			Content: []byte("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key"),
		}))
		s.pass(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + time.Second)))
		s.startTerm()
		defer func() { s.resign() }()
		f(s)
	})
}

// startTerm starts a new scheduler, which inherits nothing but the replicated state.
func (s *scene) startTerm() {
	scheduler := New(Config{Store: s.store, Hostname: "m1", Log: slog.New(slog.DiscardHandler)})
	s.scheduler = scheduler
	scheduler.web.RegisterProtocol("fake", s)
	term, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = scheduler.Lead(term) })
	s.resign = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

func (s *scene) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if s.serve(w, r) == hangs {
		<-r.Context().Done()
		return nil, context.Cause(r.Context())
	}
	return w.Result(), nil
}

func (s *scene) serve(w http.ResponseWriter, r *http.Request) fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := r.URL.Path
	if r.URL.Host == "bucket.oss" {
		path = "/bucket" + path
	}
	switch key := strings.TrimPrefix(path, "/bucket/"); {
	case r.URL.Host == "oss": // like Alibaba OSS
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>SecondLevelDomainForbidden</Code></Error>")
	case s.faults[r.Method] == denies:
		w.WriteHeader(http.StatusForbidden)
	case r.Method == http.MethodPut:
		s.objects[key], _ = io.ReadAll(r.Body)
		s.puts++
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
	default:
		fmt.Fprint(w, "<ListBucketResult>")
		// ignore the prefix, because the client must not rely on the server's filtering
		for key, data := range s.objects {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(data))
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}
	return s.faults[r.Method]
}

func (s *scene) fail(method string, kind fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = map[string]fault{method: kind}
}

func (s *scene) clearFault() { s.fail("", 0) }

func (s *scene) propose(changes ...*raftpb.Change) {
	s.Helper()
	if err := s.store.Propose(s.Context(), changes...); err != nil {
		s.Fatal(err)
	}
}

// schedule schedules a backup every five minutes.
func (s *scene) schedule(keep uint32) {
	s.propose(state.PutBackupSpec(&clusterpb.BackupSpec{
		Schedule: "*/5 * * * *", Keep: keep, Recipients: []string{s.key.Recipient().String()},
		Destination: "s3://bucket/prod", S3Endpoint: "fake://s3", S3Secret: "key",
	}))
	s.pass(time.Second)
}

func (s *scene) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *scene) outcome() *clusterpb.BackupSchedule { return s.store.State().Cluster().GetBackups() }

// expect checks the number of files ever stored, the number of files present, the number of
// consecutive failures and part of the last failure's message.
func (s *scene) expect(puts, files int, failures uint32, reason string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.outcome()
	if s.puts != puts || len(s.objects) != files || b.GetFailures() != failures || !strings.Contains(b.GetLastFailure().GetErr(), reason) {
		s.Fatalf("got %d uploads, files %q, status %v\nwant %d uploads, %d files, %d failures with %q", s.puts, slices.Sorted(maps.Keys(s.objects)), b, puts, files, failures, reason)
	}
	if last := b.GetLastSuccess(); last != nil && failures == 0 {
		data := s.objects["prod/"+last.GetName()]
		r, err := age.Decrypt(bytes.NewReader(data), s.key)
		if err == nil {
			_, _, err = backup.Read(r)
		}
		if err != nil || int64(len(data)) != last.GetSizeBytes() {
			s.Fatalf("%v has %d bytes: %v", last, len(data), err)
		}
	}
}

func TestScheduleAndRetention(t *testing.T) {
	inScene(t, func(s *scene) {
		s.schedule(2)
		s.expect(1, 1, 0, "")
		s.pass(15 * time.Minute)
		s.expect(4, 2, 0, "")

		s.resign()
		s.pass(15 * time.Minute)
		s.startTerm()
		s.pass(time.Second)
		s.expect(5, 2, 0, "") // three missed due times produce one backup

		s.schedule(0) // takes a new backup, because the last one may have different recipients
		s.expect(6, 3, 0, "")
		s.propose(state.PutBackupSpec(nil))
		s.pass(5 * time.Minute)
		s.expect(6, 3, 0, "")
	})
}

func TestFailuresBackOffAndDeleteNothing(t *testing.T) {
	inScene(t, func(s *scene) {
		s.schedule(0)
		s.schedule(0)
		s.fail(http.MethodPut, denies)
		s.schedule(1)
		s.expect(2, 2, 1, "store the backup: s3 returned HTTP status 403")
		s.pass((10 + 20 + 40) * time.Second)
		s.expect(2, 2, 4, "403")
		s.clearFault()
		s.pass(80 * time.Second)
		s.expect(3, 1, 0, "")
	})
}

func TestNewLeaderAdoptsAnUnrecordedFile(t *testing.T) {
	inScene(t, func(s *scene) {
		s.fail(http.MethodPut, hangs)
		s.schedule(0)
		s.resign()
		s.startTerm()
		s.pass(time.Second)
		if s.expect(1, 1, 0, ""); s.outcome().GetLastSuccess() == nil {
			s.Fatal("the file was not recorded")
		}

		// A file from before the last due time is too old to count as the current backup.
		s.pass(4 * time.Minute)
		s.resign()
		s.pass(5 * time.Minute)
		s.clearFault()
		s.startTerm()
		s.pass(time.Second)
		s.expect(3, 3, 0, "")
	})
}

func TestHangingServer(t *testing.T) {
	inScene(t, func(s *scene) {
		s.fail(http.MethodPut, hangs)
		s.schedule(0)
		s.pass(requestTimeout)
		s.expect(1, 1, 1, "the server did not respond within 1m0s")
		s.schedule(0)
		s.clearFault()
		s.schedule(0) // does not wait for the hanging attempt
		s.expect(3, 3, 0, "")
	})
}

// TestRetentionFails checks that backups continue when retention fails, and that the retries create
// no additional files.
func TestRetentionFails(t *testing.T) {
	for method, reason := range map[string]string{http.MethodGet: "cannot be listed", http.MethodDelete: "cannot be deleted"} {
		inScene(t, func(s *scene) {
			s.fail(method, denies)
			s.schedule(0)
			s.expect(1, 1, 0, "") // without retention, a write-only key is sufficient
			s.schedule(1)
			s.pass(30 * time.Second)
			s.expect(2, 2, 3, reason)
			s.clearFault()
			s.pass(40 * time.Second)
			s.expect(2, 1, 0, "")
		})
	}
}

// A recovery requires a new backup, because the nodes of the recovered cluster reject a backup from
// before the recovery.
func TestRecoveryTriggersABackup(t *testing.T) {
	inScene(t, func(s *scene) {
		s.schedule(1)
		s.resign()
		s.propose(state.SetRecovery(&clusterpb.Recovery{Epoch: s.store.State().Index + 1}))
		s.startTerm()
		s.pass(time.Second)
		s.expect(2, 2, 0, "")
		s.pass(time.Minute)
		s.expect(2, 2, 0, "")
	})
}

func TestRunAndList(t *testing.T) {
	inScene(t, func(s *scene) {
		if _, err := s.scheduler.Run(s.Context()); !errdefs.IsNotFound(err) {
			s.Errorf("without a schedule: %v", err)
		}
		s.schedule(2)
		for range 2 { // each call stores a file, even within one second and when no backup is due
			if r, err := s.scheduler.Run(s.Context()); err != nil || r.GetAttempt().GetName() != s.outcome().GetLastSuccess().GetName() {
				s.Fatalf("%v, %v", r, err)
			}
		}
		s.expect(3, 3, 0, "") // the scheduled one stays

		s.fail(http.MethodPut, hangs)
		if _, err := s.scheduler.Run(s.Context()); !errdefs.IsFailedPrecondition(err) || errdefs.IsDeadlineExceeded(err) {
			s.Errorf("with a hanging server: %v", err)
		}
		s.expect(4, 4, 0, "") // the failure does not affect the schedule

		s.objects["prod/muster-c2-20260101T000000Z-1.age"], s.objects["prod/muster-c1-notes"] = nil, nil
		if files, err := s.scheduler.List(s.Context()); err != nil || len(files) != 4 {
			s.Errorf("listed %v, %v", files, err)
		}
		s.fail(http.MethodGet, denies)
		if _, err := s.scheduler.List(s.Context()); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "403") {
			s.Errorf("with a write-only key: %v", err)
		}
	})
}

func TestServerThatRejectsPathStyle(t *testing.T) {
	inScene(t, func(s *scene) {
		set := func(virtualHosted bool) {
			s.propose(state.PutBackupSpec(&clusterpb.BackupSpec{
				Schedule: "@daily", Recipients: []string{s.key.Recipient().String()},
				Destination: "s3://bucket/prod", S3Endpoint: "fake://oss", S3Secret: "key", S3VirtualHosted: virtualHosted,
			}))
			s.pass(time.Second)
		}
		set(false)
		s.expect(0, 0, 1, "--s3-virtual-hosted")
		set(true)
		s.expect(1, 1, 0, "")
	})
}
