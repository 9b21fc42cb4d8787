package restriction

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

const (
	kept       = "db.1.0123456789"
	privileged = "privileged:true"
	dataMount  = ` mounts{target:"/d" volume{volume{name:"data"}}}`
)

// history applies one change each minute. NOW in a change is its time.
type history struct {
	t  *testing.T
	st *state.State
}

func newHistory(t *testing.T, changes ...string) *history {
	t.Helper()
	h := &history{t, storetest.ApplyAt(t, state.NewState(), storetest.Start(), state.SetClock())}
	h.apply(`create_cluster{id:"c" format:6}`, `put_node{id:"n" spec{} role:NODE_ROLE_WORKER}`)
	h.apply(changes...)
	return h
}

func (h *history) apply(changes ...string) {
	h.t.Helper()
	for _, text := range changes {
		now, c := h.st.Time.Add(time.Minute), new(raftpb.Change)
		if err := prototext.Unmarshal([]byte(strings.ReplaceAll(text, "NOW", prototext.Format(timestamppb.New(now)))), c); err != nil {
			h.t.Fatalf("%s: %v", text, err)
		}
		if old, exists := h.st.Service(c.GetPutService().GetId()); exists {
			c.GetPutService().Version = old.GetVersion()
		}
		h.st = storetest.ApplyAt(h.t, h.st, now, c)
	}
}

// finalize raises the state format, and runs the controller until it has nothing to do.
func (h *history) finalize() {
	h.t.Helper()
	h.apply(`raise_format{format:7}`)
	h.reconcile()
}

func (h *history) reconcile() {
	h.t.Helper()
	c := Controller()
	for round := range 2 {
		for _, key := range c.Keys(h.st) {
			changes, _ := c.Plan(h.st, key, h.st.Time)
			if round > 0 && len(changes) > 0 {
				h.t.Fatalf("the controller does not converge: %v", changes)
			}
			h.st = storetest.ApplyAt(h.t, h.st, h.st.Time, changes...)
		}
	}
}

func (h *history) expect(name string, want bool) {
	h.t.Helper()
	if got := NeedsAdmin(h.st, name); got != want {
		h.t.Errorf("NeedsAdmin(%s) = %t at format %d, with the writers %v", name, got, h.st.Cluster().GetFormat(), Writers(h.st, name))
	}
}

func service(name, container string) string {
	return fmt.Sprintf(`put_service{id:%q spec{name:%[1]q task{containers{image:"app" %s}}}}`, name, container)
}

func report(name, origin string) string {
	return fmt.Sprintf(`observe_node{id:"n" volumes{volumes{spec{name:%q} created_at{NOW} %s}}}`, name, origin)
}

// An earlier release has kept a volume whose task is gone, and has recorded nothing about that task.
func TestWriterOfAnEarlierReleasesVolume(t *testing.T) {
	const removal = `delete_service{id:"db"}`
	anonymous, hinted, adopted := report(kept, `anonymous{container_id:"gone"}`), report(kept, `anonymous{container_id:"gone" unprivileged:true}`), report(kept, "")
	for name, tt := range map[string]struct {
		changes    []string
		restricted bool
	}{
		"ordinary service":                {[]string{service("db", ""), anonymous, service("db", `env:"A=1"`)}, false},
		"privileged service":              {[]string{service("db", privileged), anonymous}, true},
		"formerly privileged service":     {[]string{service("db", privileged), anonymous, service("db", "")}, true},
		"removed service":                 {[]string{service("db", ""), anonymous, removal}, true},
		"service that has taken the name": {[]string{service("db", privileged), anonymous, removal, service("db", "")}, true},
		"node reports an ordinary task":   {[]string{hinted}, false},
		"adopted, privileged service":     {[]string{service("db", privileged), adopted}, true},
		"adopted, removed service":        {[]string{adopted}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, tt.changes...)
			h.expect(kept, tt.restricted)
			h.finalize()
			h.expect(kept, tt.restricted)
			if _, exists := h.st.Service("db"); exists {
				h.apply(removal)
			}
			h.reconcile()
			h.expect(kept, tt.restricted)
		})
	}
}

func TestNamedVolumeIsRecordedAtTheUpgrade(t *testing.T) {
	readOnly := strings.Replace(dataMount, `"/d"`, `"/d" read_only:true`, 1)
	for name, tt := range map[string]struct {
		changes    []string
		restricted bool
	}{
		"writer":          {[]string{service("db", privileged+dataMount)}, true},
		"reader":          {[]string{service("db", privileged+readOnly)}, false},
		"guest":           {[]string{service("db", privileged+dataMount), service("web", dataMount)}, false},
		"ordinary reader": {[]string{service("db", privileged+dataMount), service("web", readOnly)}, true},
		"template":        {[]string{service("db", privileged+strings.Replace(dataMount, `"data"`, `"{{.Node.Hostname}}"`, 1))}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, append(tt.changes, report("data", ""))...)
			h.finalize()
			h.apply(`delete_service{id:"db"}`)
			h.reconcile()
			h.expect("data", tt.restricted)
		})
	}
}

func TestOnlyTheControllerDropsAWriter(t *testing.T) {
	h := newHistory(t, service("db", privileged+dataMount), report("data", ""))
	h.finalize()
	h.apply(service("db", dataMount))
	h.expect("data", true)
	h.reconcile()
	h.expect("data", false)
}

func TestAccountRestrictsOnlyTheUsersWithoutItsRights(t *testing.T) {
	st := newHistory(t).st
	deployer := &clusterpb.User{Grants: []*clusterpb.Grant{{Role: clusterpb.Role_ROLE_DEPLOYER}}}
	if Binds(st, &clusterpb.RestrictedWriter{Stack: "shop", Account: "app"}, deployer) {
		t.Error("an account without rights restricts a deployer")
	}
	if !Binds(st, &clusterpb.RestrictedWriter{Stack: "shop", Account: "app", AdminOnly: true}, deployer) {
		t.Error("the restriction has ended with the bindings that only an admin held")
	}
}

func TestNameIsReservedUntilItsVolumeIsReported(t *testing.T) {
	h := newHistory(t)
	h.expect(kept, true)
	h.expect("db.backup.0123456789", false)
	h.finalize()
	h.expect(kept, true)
	h.apply(service("db", ""))
	h.expect(kept, true)
	h.apply(report(kept, `anonymous{container_id:"gone"}`))
	h.expect(kept, false)
}

// A node deletes the origin of a volume that a task mounts by name, possibly before it has reported the volume.
func TestReadOnlyMountDoesNotOpenAnUnreportedVolume(t *testing.T) {
	mount := fmt.Sprintf(`mounts{target:"/d" read_only:true volume{volume{name:%q}}}`, kept)
	h := newHistory(t, `raise_format{format:7}`, service("viewer", mount))
	h.reconcile()
	h.apply(fmt.Sprintf(`create_task{task{id:"t" service_id:"viewer" service_name:"viewer" slot:1 node_id:"n" spec{containers{%s}}}}`, mount))
	h.apply(service("viewer", ""))
	h.reconcile()
	h.apply(report(kept, "used_at{NOW}"))
	h.reconcile()
	h.expect(kept, true)
}

// The deployer of an adopted volume must be able to recover it.
func TestNameOfALostVolumeIsNotReserved(t *testing.T) {
	h := newHistory(t, report(kept, "used_at{NOW}"), `observe_node{id:"n" volumes{}}`)
	h.expect(kept, false)
}

// A node may create the volume after a deployer has replaced its service, or have a clock that is ahead.
func TestHistoryCoversOnlyTheVolumesOfItsOwnService(t *testing.T) {
	for serviceID, isRestricted := range map[string]bool{"db": false, "removed": true} {
		h := newHistory(t, `raise_format{format:7}`, service("db", ""))
		h.apply(report(kept, fmt.Sprintf(`anonymous{container_id:"gone" service_id:%q}`, serviceID)))
		h.reconcile()
		h.expect(kept, isRestricted)
	}
}
