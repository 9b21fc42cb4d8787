package volumes

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/template"
)

// Parts of container specs.
const (
	writesData = ` mounts{target:"/d" volume{volume{name:"data"}}}`
	readsData  = ` mounts{target:"/d" read_only:true volume{volume{name:"data"}}}`
	bindsData  = ` mounts{target:"/d" bind{source:"/nonexistent/data"}}`
	database   = `image:"postgres:18"`
	archiver   = `image:"busybox" args:"tar"`
	composeDB  = `image:"custom" labels[{key:"` + composeProject + `" value:"shop"},{key:"` + composeService + `" value:"db"},{key:"` + composeOneOff + `" value:"False"}]`
)

// usersRig is a store with a fake clock.
type usersRig struct {
	*testing.T
	store *Store
}

func withUsers(t *testing.T, f func(*usersRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(&usersRig{t, New(t.TempDir())}) })
}

func (r *usersRig) user(userID, name, containerSpec string) *clusterpb.Task {
	c := new(clusterpb.ContainerSpec)
	must(r.T, prototext.Unmarshal([]byte(containerSpec), c))
	return &clusterpb.Task{Id: userID, ServiceName: name, Slot: 1, Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}}
}

// startTask starts the task "t", or returns the reason why it is still waiting after a minute.
func (r *usersRig) startTask(containerSpec string) (reason string) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	err := r.store.Users.AdmitTask(ctx, r.user("t", "shop_db", containerSpec), template.Node{}, func(s string) { reason = s })
	if !errors.Is(err, context.DeadlineExceeded) {
		must(r.T, err)
		return ""
	}
	return reason
}

func (r *usersRig) run(containerSpec string) (*clusterpb.Task, error) {
	c := r.user(id.NewStandalone(), "old", containerSpec)
	return c, r.store.Users.AdmitContainer(r.Context(), c, false)
}

func (r *usersRig) setPolicy(policy string) {
	v := &clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Name: "data"}, Policy: new(clusterpb.VolumePolicy)}
	must(r.T, prototext.Unmarshal([]byte(policy), v.GetPolicy()))
	must(r.T, r.store.Order([]*clusterpb.Volume{v}))
}

func (r *usersRig) restartDaemon() {
	r.store = New(r.store.dir)
	Local{r.store}.Resume(true)
}

func TestTaskAndContainerOnOneVolume(t *testing.T) {
	for _, tt := range []struct {
		name, task, container, policy string
		taskWaits, containerFails     bool // if it starts second
	}{
		{"same program", database + writesData, `image:"docker.io/library/postgres:17"` + writesData, "", true, true},
		{"same program with options", database + writesData, database + ` args:["-c","port=1"]` + writesData, "", true, true},
		{"same program by name", `image:"redis" args:["redis-server","--save","1"]` + writesData, `image:"redis"` + writesData, "", true, true},
		{"other script", `image:"node" args:["node","a.js"]` + writesData, `image:"node" args:["node","b.js"]` + writesData, "", true, false},
		{"same Compose service", database + writesData, composeDB + writesData, "", true, true},
		{"dump", database + writesData, database + ` args:"pg_dump"` + writesData, "", true, false},
		{"reading container", database + writesData, database + readsData, "", false, false},
		{"reading task", database + readsData, database + writesData, "", false, false},
		{"same program on a bind mount", database + bindsData, database + bindsData, "", true, true},
		{"other program on a bind mount", database + bindsData, archiver + bindsData, "", false, false},
		{"host agent", database + writesData, archiver + ` mounts{target:"/host" bind{source:"/"}}`, "", false, false},
		{"label", database + writesData, database + writesData + ` labels{key:"` + sharedLabel + `" value:"true"}`, "", false, false},
		{"sharing all", database + writesData, database + writesData, "sharing:SHARING_ALL", false, false},
		{"sharing none", database + readsData, archiver + readsData, "sharing:SHARING_NONE", true, true},
		{"sharing onewriter", database + writesData, archiver + writesData, "sharing:SHARING_ONEWRITER", true, true},
		{"sharing onewriter with a reader", database + writesData, archiver + readsData, "sharing:SHARING_ONEWRITER", false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withUsers(t, func(r *usersRig) {
				r.setPolicy(tt.policy)
				c, err := r.run(tt.container)
				must(r.T, err)
				if reason := r.startTask(tt.task); strings.Contains(reason, "container old") != tt.taskWaits {
					r.Errorf("the task's reason to wait is %q", reason)
				}
				r.store.Users.ContainerExited(c.GetId())
				if reason := r.startTask(tt.task); reason != "" {
					r.Errorf("after the container's exit: %s", reason)
				}
				r.restartDaemon()
				r.setPolicy(tt.policy)
				if _, err := r.run(tt.container); errdefs.IsFailedPrecondition(err) != tt.containerFails {
					r.Errorf("starting a container next to the task: %v", err)
				}
			})
		})
	}
}

func TestJoinedContainerDoesNotBlockNextTask(t *testing.T) {
	withUsers(t, func(r *usersRig) {
		r.startTask(database + writesData)
		c, err := r.run(archiver + writesData)
		must(r.T, err)
		release(r.T, r.store, "t")
		r.restartDaemon()
		must(r.T, r.store.Users.AdmitContainer(r.Context(), c, true))
		if reason := r.startTask(database + writesData); reason != "" {
			r.Error(reason)
		}
	})
}

func TestContainerOfEarlierReleaseOwnsOnlyStandaloneVolume(t *testing.T) {
	for _, tt := range []struct{ usedByTask, running bool }{{}, {running: true}, {usedByTask: true}, {true, true}} {
		withUsers(t, func(r *usersRig) {
			c := r.user(id.NewStandalone(), "old", archiver+writesData)
			c.Status = &clusterpb.TaskStatus{Containers: []*clusterpb.ContainerStatus{{StartedAt: timestamppb.Now()}}}
			acquireVolume(r.T, r.store, c.GetId(), 0, named("data"))
			if tt.usedByTask {
				acquireVolume(r.T, r.store, "earlier", 0, named("data"))
				release(r.T, r.store, "earlier")
			}
			if tt.running {
				r.store.Users.ResumeContainer(c)
			} else {
				must(r.T, r.store.Users.AdmitContainer(r.Context(), c, true))
			}
			if reason := r.startTask(database + writesData); (reason == "") != tt.usedByTask {
				r.Errorf("%+v: the task's reason to wait is %q", tt, reason)
			}
		})
	}
}

func TestRestartIsRetriedUntilPoliciesAreLoaded(t *testing.T) {
	withUsers(t, func(r *usersRig) {
		r.setPolicy("sharing:SHARING_ALL")
		r.startTask(database + writesData)
		c, err := r.run(database + writesData)
		must(r.T, err)
		r.restartDaemon()
		if err := r.store.Users.AdmitContainer(r.Context(), c, true); !errdefs.IsUnavailable(err) {
			r.Errorf("restart before the worker runs: %v", err)
		}
		r.setPolicy("sharing:SHARING_ALL")
		must(r.T, r.store.Users.AdmitContainer(r.Context(), c, true))
	})
}

func TestDisplacedContainerIsNotRestarted(t *testing.T) {
	withUsers(t, func(r *usersRig) {
		c, err := r.run(archiver + writesData)
		must(r.T, err)
		r.store.Users.ContainerExited(c.GetId())
		r.startTask(database + writesData)
		release(r.T, r.store, "t")
		r.restartDaemon()
		if err := r.store.Users.AdmitContainer(r.Context(), c, true); !errdefs.IsFailedPrecondition(err) {
			r.Errorf("restart between two tasks: %v", err)
		}
		must(r.T, r.store.Users.AdmitContainer(r.Context(), c, false))
		r.store.Users.ContainerExited(c.GetId())
		must(r.T, r.store.Users.AdmitContainer(r.Context(), c, true))
	})
}

func TestContainerWaitsForStoppingTask(t *testing.T) {
	withUsers(t, func(r *usersRig) {
		r.store.Users.ResumeTasks([]*clusterpb.Task{r.user("t", "db", database+writesData)}, template.Node{}, func(string) bool { return true })
		start := time.Now()
		time.AfterFunc(time.Minute, func() { release(r.T, r.store, "t") })
		if _, err := r.run(archiver + writesData); err != nil || time.Since(start) < time.Minute {
			r.Errorf("after %s: %v", time.Since(start), err)
		}
	})
}

func TestPoliciesBindContainers(t *testing.T) {
	for policy, want := range map[string]struct{ rejected, evicted bool }{
		"":                                {},
		"sharing:SHARING_NONE":            {rejected: true},
		"sharing:SHARING_READONLY":        {rejected: true},
		"availability:AVAILABILITY_PAUSE": {rejected: true},
		"availability:AVAILABILITY_DRAIN": {rejected: true, evicted: true},
	} {
		withUsers(t, func(r *usersRig) {
			first, err := r.run(database + writesData)
			must(r.T, err)
			evicted := false
			r.store.Users.Evict = func(containerID string) { evicted = containerID == first.GetId() }
			r.setPolicy(policy)
			if _, err := r.run(database + writesData); (err != nil) != want.rejected || evicted != want.evicted {
				r.Errorf("policy %q: first container evicted: %t; second container: %v", policy, evicted, err)
			}
		})
	}
}
