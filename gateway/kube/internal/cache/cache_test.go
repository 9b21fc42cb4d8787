package cache

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// write is a raft entry that stores a ConfigMap, or deletes it if color is empty.
type write struct{ name, color, data string }

// manager is a cache that receives a log. Each manager can split the log into different batches. The log's first entry
// has index 2.
type manager struct {
	*Cache
	stream *follower
}

func newManager() *manager {
	m := &manager{Cache: New(slog.New(slog.DiscardHandler))}
	m.reconnect(nil)
	return m
}

// advance sends the entries that the manager lacks as one batch.
func (m *manager) advance(log []write) { m.send(log, int(m.index)-1) }

func (m *manager) reconnect(log []write) {
	m.stream = &follower{cache: m.Cache}
	m.send(log, 0)
}

func (m *manager) send(log []write, from int) {
	last := make(map[string]int)
	for i := from; i < len(log); i++ {
		last[log[i].name] = i
	}
	part := &kubepb.FollowDocumentsResponse{Index: uint64(len(log) + 1)}
	for _, name := range slices.Sorted(maps.Keys(last)) {
		w, id := log[last[name]], "default/configmaps/"+name
		if w.color == "" {
			part.GoneDocuments = append(part.GoneDocuments, id)
			continue
		}
		part.Documents = append(part.Documents, &clusterpb.Document{
			Id: id, Version: uint64(last[name] + 2), Stack: "default", Resource: kinds.ConfigMaps, Name: name,
			Content: fmt.Appendf(nil, `{"metadata":{"name":%q,"namespace":"default","labels":{"color":%q}},"data":{"v":%q}}`, name, w.color, w.data),
		})
	}
	m.stream.apply([]*kubepb.FollowDocumentsResponse{part})
}

func redMaps(t *testing.T) Query {
	t.Helper()
	r, _ := kinds.ByPlural(kinds.ConfigMaps)
	q, err := NewQuery(r, "default", labels.SelectorFromSet(labels.Set{"color": "red"}), nil)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func redState(log []write) map[string]string {
	state := make(map[string]string)
	for _, w := range log {
		if delete(state, w.name); w.color == "red" {
			state[w.name] = w.data
		}
	}
	return state
}

func record(t *testing.T, state map[string]string, e *Entry) {
	t.Helper()
	var obj corev1.ConfigMap
	if err := json.Unmarshal(e.AppendObject([]byte("{")), &obj); err != nil || obj.ResourceVersion != e.Version.String() {
		t.Fatalf("entry %s at %s is %+v: %v", e.Key, e.Version, obj, err)
	}
	state[obj.Name] = obj.Data["v"]
}

func list(t *testing.T, m *manager, at Version) (map[string]string, Version) {
	t.Helper()
	entries, version, err := m.List(redMaps(t), at)
	if err != nil {
		t.Fatal(err)
	}
	state := make(map[string]string)
	for _, e := range entries {
		record(t, state, e)
	}
	return state, version
}

// TestResumeOnAnyManager interrupts a watcher at random events and resumes it on managers that batch the log
// differently. Whenever the watcher has read all events, its state must equal its current manager's state.
func TestResumeOnAnyManager(t *testing.T) {
	resumed, relisted := 0, 0
	for seed := range uint64(150) {
		random := rand.New(rand.NewPCG(seed, 0))
		managers := []*manager{newManager(), newManager(), newManager()}
		var log []write
		exists := make(map[string]bool)
		state, version := list(t, managers[0], 0)
		for range 60 {
			w := write{name: fmt.Sprint("map", random.IntN(4)), color: []string{"red", "red", "blue", ""}[random.IntN(4)], data: fmt.Sprint(random.IntN(2))}
			if w.color == "" && !exists[w.name] {
				continue
			}
			log, exists[w.name] = append(log, w), w.color != ""
			for _, m := range managers {
				if n := random.IntN(60); n == 0 {
					m.reconnect(log)
				} else if n < 30 {
					m.advance(log)
				}
			}
			m := managers[random.IntN(len(managers))]
			if m.index < version.Index() {
				continue
			}
			update, err := m.Watch(redMaps(t), version).Next()
			if apierrors.IsResourceExpired(err) {
				state, version = list(t, m, 0)
				relisted++
				continue
			} else if err != nil {
				t.Fatal(err)
			}
			resumed++
			read := random.IntN(2*len(update.Events) + 1)
			for _, e := range update.Events[:min(read, len(update.Events))] {
				record(t, state, e.Entry)
				if _, name := e.Entry.Name(); e.Type == watch.Deleted {
					delete(state, name)
				}
				version = e.Entry.Version
			}
			if want := redState(log[:m.index-1]); read >= len(update.Events) && !maps.Equal(state, want) {
				t.Fatalf("seed %d: at index %d, the watcher has %v, want %v", seed, m.index, state, want)
			}
			if read > len(update.Events) {
				version = update.Version
			}
		}
	}
	if relisted*10 > resumed {
		t.Errorf("%d watches resumed and %d expired, want few to expire", resumed, relisted)
	}
}

func describe(t *testing.T, w *Watch) string {
	t.Helper()
	update, err := w.Next()
	if err != nil {
		return string(apierrors.ReasonForError(err))
	}
	var events []string
	for _, e := range update.Events {
		_, name := e.Entry.Name()
		events = append(events, string(e.Type)+" "+name)
	}
	return strings.Join(events, ", ")
}

func TestWatchContinuesAfterReconnection(t *testing.T) {
	m := newManager()
	log := []write{{"same", "red", "1"}, {"edited", "red", "1"}, {"gone", "red", "1"}, {"left", "red", "1"}}
	m.advance(log)
	before, version := list(t, m, 0)
	w := m.Watch(redMaps(t), version)
	log = append(log, write{"edited", "red", "2"}, write{name: "gone"}, write{"left", "blue", "1"}, write{"new", "red", "1"})
	m.reconnect(log)
	got := strings.Split(describe(t, w), ", ")
	if slices.Sort(got); !slices.Equal(got, []string{"ADDED new", "DELETED gone", "DELETED left", "MODIFIED edited"}) {
		t.Errorf("events are %q", got)
	}
	if earlier, _ := list(t, m, version); !maps.Equal(earlier, before) {
		t.Errorf("the list at the earlier version is %v, want %v", earlier, before)
	}
	m.reconnect(log[:2])
	if got := describe(t, w); got != "Expired" {
		t.Errorf("after a restore, the watch returns %q, want it expired", got)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManager()
		slow, fast := m.Watch(redMaps(t), VersionAt(1)), m.Watch(redMaps(t), VersionAt(1))
		var log []write
		for i := range 8 {
			log = append(log, write{"big", "red", strings.Repeat(fmt.Sprint(i), historyBytes/5)})
			m.advance(log)
			if got := describe(t, fast); !strings.HasSuffix(got, "ED big") {
				t.Fatalf("write %d: the watch that keeps up returns %q", i, got)
			}
		}
		if m.history.start != 1 {
			t.Errorf("a burst was dropped up to index %d", m.history.start)
		}
		time.Sleep(burstAge)
		m.advance(append(log, write{name: "big"}))
		if got := describe(t, slow); got != "Expired" || m.history.bytes > historyBytes {
			t.Errorf("the slow watch returns %q, and the history has %d bytes", got, m.history.bytes)
		}
		if got := describe(t, fast); got != "DELETED big" {
			t.Errorf("the watch that keeps up returns %q", got)
		}
	})
}
