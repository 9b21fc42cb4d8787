package cache

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

func TestVersionRecordsTwoIndexes(t *testing.T) {
	for _, tt := range []struct {
		version         Version
		index, complete uint64
	}{{7999, 7, 7}, {7997, 7, 5}, {7001, 7, 0}, {5000001, 5000, 4002}, {versionBetween(1, 5000), 5000, 0}} {
		kubetest.Equal(t, "index of "+tt.version.String(), tt.version.Index(), tt.index)
		kubetest.Equal(t, "complete index of "+tt.version.String(), tt.version.complete(), tt.complete)
	}
}

func TestTrim(t *testing.T) {
	for name, tt := range map[string]struct {
		bytes int // of each of three batches
		age   time.Duration
		kept  int
	}{
		"old":               {historyBytes / 2, burstAge, 2},
		"burst":             {historyBytes / 2, burstAge - 1, 3},
		"large burst":       {burstBytes / 2, 0, 2},
		"oversized batches": {burstBytes + 1, 0, 1},
	} {
		h := history{batches: slices.Repeat([]*batch{{bytes: tt.bytes}}, 3), bytes: 3 * tt.bytes}
		h.trim(time.Time{}.Add(tt.age))
		kubetest.Equal(t, name, len(h.batches), tt.kept)
	}
}

// TestResumeInsideABatch resumes from a state that only another manager had.
func TestResumeInsideABatch(t *testing.T) {
	for changes, want := range map[string]string{
		`tasks {id: "new"}`: "",
		`tasks {id: "known" desired: TASK_STATE_SHUTDOWN}`:                   "",
		`tasks {id: "new" desired: TASK_STATE_SHUTDOWN} tasks {id: "known"}`: "Expired",
		`gone_tasks: "known"`:                          "",
		`gone_tasks: ["new", "known"]`:                 "Expired",
		`gone_documents: "default/namespaces/default"`: "",
		`gone_documents: "default/configmaps/new"`:     "Expired",
	} {
		m := newManager()
		m.receive(t, `index: 2 tasks {id: "known"}`)
		m.receive(t, "index: 4 "+changes)
		kubetest.Equal(t, changes, describe(t, m.Watch(redMaps(t), VersionAt(3))), want)
		kubetest.Equal(t, changes+" from its start", describe(t, m.Watch(redMaps(t), VersionAt(2))), "")
	}
}

func (m *manager) receive(t *testing.T, part string) {
	t.Helper()
	m.stream.apply([]*kubepb.FollowDocumentsResponse{kubetest.Merge(t, &kubepb.FollowDocumentsResponse{}, part)})
}

func TestUserChanges(t *testing.T) {
	m := newManager()
	m.receive(t, "index: 2")
	kubetest.Equal(t, "after the connection and another batch", m.UserChanges(), 1)
	m.receive(t, "index: 3 users_changed: true")
	kubetest.Equal(t, "after a change", m.UserChanges(), 2)
}

func TestWatchFromTheFuture(t *testing.T) {
	kubetest.Equal(t, "result", describe(t, newManager().Watch(redMaps(t), VersionAt(2))), "Timeout")
}

func TestUnchangedObjectIsSentOnlyAfterAnotherManagersState(t *testing.T) {
	m := newManager()
	m.receive(t, `index: 2 nodes {id: "a"} nodes {id: "b"}`)
	m.receive(t, `index: 4 nodes {id: "a"} nodes {id: "b"}`)
	q, err := NewQuery(kinds.Of(&corev1.Node{}), "", nil, fields.OneTermEqualSelector("metadata.name", "a"))
	kubetest.Must(t, err)
	kubetest.Equal(t, "before the batch", describe(t, m.Watch(q, VersionAt(2))), "")
	kubetest.Equal(t, "inside the batch", describe(t, m.Watch(q, VersionAt(3))), "MODIFIED a")
}
