package engine

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	always        = standalonepb.RestartPolicy_CONDITION_ALWAYS
	unlessStopped = standalonepb.RestartPolicy_CONDITION_UNLESS_STOPPED
	onFailure     = standalonepb.RestartPolicy_CONDITION_ON_FAILURE
)

func policy(c standalonepb.RestartPolicy_Condition, attempts uint32) func(*standalonepb.Spec) {
	return func(s *standalonepb.Spec) {
		s.Restart = &standalonepb.RestartPolicy{Condition: c, MaxAttempts: attempts}
	}
}

func withAutoRemove(s *standalonepb.Spec) { s.AutoRemove = true }

func (r *rig) expectNothingLeft() {
	r.Helper()
	synctest.Wait()
	files, _ := os.ReadDir(r.dir)
	if len(r.resources)+len(files)+len(r.Engine.names)+r.demands > 0 {
		r.Errorf("leaked: resources %v, files %v, names %v, %d demands", r.resources, files, r.Engine.names, r.demands)
	}
}

func TestStopKillsAfterTheGracePeriodAndKeepsTheFileSystem(t *testing.T) {
	run(t, func(r *rig) {
		id, start := r.started("web", policy(always, 0)), time.Now()
		if _, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id}); !errdefs.IsFailedPrecondition(err) {
			r.Errorf("removal of a running container: %v", err)
		}
		r.stop(id)
		if c := r.expect(id, exited, 137); time.Since(start) != 10*time.Second || c.GetNetwork() != nil {
			r.Errorf("stopped after %v with sandbox %v", time.Since(start), c.GetNetwork())
		}
		if !r.resources["rootfs "+id] || r.resources["shim "+id] || r.resources["netns "+id] || r.demands > 0 {
			r.Errorf("a stopped container has %v and %d demands", r.resources, r.demands)
		}
		_, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id, Volumes: true})
		r.must(err)
		r.expectEvents(id, "create", "start", "kill", "kill", "die", "stop", "destroy")
		r.expectNothingLeft()
	})
}

func TestFailedCreationLeavesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		edit func(*standalonepb.Spec)
		want error
	}{
		"missing image":   {func(s *standalonepb.Spec) { pod.Main(s.GetTask()).Image = "other" }, errdefs.ErrNotFound},
		"missing network": {func(s *standalonepb.Spec) { s.Endpoints[0].Network = "missing" }, errdefs.ErrInvalidArgument},
		"missing peer":    {func(s *standalonepb.Spec) { s.PidContainer = "other" }, errdefs.ErrInvalidArgument},
		"no container":    {func(s *standalonepb.Spec) { s.Task = nil }, errdefs.ErrInvalidArgument},
		"bad capability":  {func(s *standalonepb.Spec) { pod.Main(s.GetTask()).CapAdd = []string{"FLY"} }, errdefs.ErrInvalidArgument},
		"full disk":       {func(s *standalonepb.Spec) { pod.Main(s.GetTask()).Env = []string{"UNSET", "TEXT={{"} }, syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(r *rig) {
				r.fail["Create"] = syscall.ENOSPC
				if _, _, err := r.Engine.create(r.Context(), "web", newSpec(tt.edit)); !errors.Is(err, tt.want) {
					r.Errorf("got %v, want %v", err, tt.want)
				}
				r.expectNothingLeft()
			})
		})
	}
}

func TestFailedStartHasDockersExitCode(t *testing.T) {
	for message, code := range map[string]int32{
		`exec: "x": executable file not found in $PATH`: 127, `exec: "/x": permission denied`: 126, `exec: "/": is a directory`: 126, "no cgroup": 128,
	} {
		run(t, func(r *rig) {
			r.fail["Load"] = errors.New(message)
			id := r.create("kept", policy(always, 0))
			if err := r.start(id); err == nil || !strings.Contains(r.expect(id, created, code).GetStatus().GetErr(), message) {
				r.Errorf("%s: the error is not reported: %v", message, err)
			}
			_, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id, Volumes: true})
			r.must(err)
			_ = r.start(r.create("gone", withAutoRemove))
			r.expectNothingLeft()
		})
	}
}

func TestRestartDelayDoublesUntilTheAttemptsAreUsed(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", policy(onFailure, 4))
		for i, delay := range []time.Duration{100, 200, 400, 100} {
			if i == 3 {
				time.Sleep(stableAfter)
			}
			r.exit(id, 3)
			time.Sleep((delay - 1) * time.Millisecond)
			r.expect(id, restarting, 3)
			time.Sleep(time.Millisecond)
			r.expect(id, running, 0)
		}
		r.exit(id, 3)
		if c := r.expect(id, exited, 3); c.GetRestartCount() != 4 {
			r.Errorf("restart count is %d", c.GetRestartCount())
		}
	})
}

func TestRestartIsRetriedWhileANetworkIsUnavailable(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", policy(onFailure, 1))
		r.with(func() { r.fail["Attach"] = errdefs.ErrUnavailable })
		r.exit(id, 3)
		time.Sleep(time.Hour)
		r.expect(id, restarting, 3)
		r.with(func() { delete(r.fail, "Attach") })
		time.Sleep(maxRetryDelay)
		r.expect(id, running, 0)
	})
}

func TestOnlyStopSignalsSuspendTheRestartPolicy(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", policy(always, 0))
		r.must(r.Engine.Kill(r.Context(), id, syscall.SIGINT))
		r.expect(id, restarting, 130)
		r.stop(id)
		time.Sleep(time.Hour)
		r.expect(id, exited, 130)
		r.must(cmp.Or(r.start(id), r.Engine.Kill(r.Context(), id, syscall.SIGKILL)))
		r.expect(id, exited, 137)
	})
}

func TestAutoRemovalSparesARestartAndWaitsForAHold(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", withAutoRemove)
		_, err := r.RestartContainer(r.Context(), &standalonepb.RestartContainerRequest{ContainerId: id})
		r.must(err)
		waiter := &stream[standalonepb.AwaitContainerResponse]{ctx: r.Context()}
		go func() {
			_ = r.AwaitContainer(&standalonepb.AwaitContainerRequest{ContainerId: id, Condition: standalonepb.AwaitContainerRequest_CONDITION_REMOVED}, waiter)
		}()
		_, release, err := r.Engine.Hold(r.Context(), id)
		r.must(err)
		r.exit(id, 5)
		r.expect(id, removing, 5)
		release()
		r.expectNothingLeft()
		if len(waiter.sent) != 2 || waiter.sent[1].GetExitCode() != 5 {
			r.Errorf("the waiter received %v", waiter.sent)
		}
	})
}

func TestAutoRemovalIsReportedOnlyOnceNothingIsLeft(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", withAutoRemove, func(s *standalonepb.Spec) {
			pod.Main(s.GetTask()).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{}}}}
		})
		r.with(func() { r.fail["Remove"] = errdefs.ErrUnavailable })
		r.exit(id, 0)
		r.expect(id, removing, 0)
		r.expectEvents(id, "create", "start", "die")

		r.with(func() { clear(r.fail) })
		_, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id})
		r.must(err)
		r.expectEvents(id, "create", "start", "die", "destroy")
		r.expectNothingLeft()
	})
}

func TestFailedRemovalIsRetried(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web")
		r.with(func() { r.fail["Remove"] = errdefs.ErrUnavailable })
		if _, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id, Force: true, Volumes: true}); err == nil {
			r.Error("the removal has succeeded")
		}
		time.Sleep(time.Minute)
		r.expect(id, removing, 137)
		r.with(func() { clear(r.fail) })
		time.Sleep(time.Minute)
		r.expectNothingLeft()
	})
}

func TestRemovalBeforeTheFirstStartKeepsVolumes(t *testing.T) {
	run(t, func(r *rig) {
		c := r.expect(r.create("web", withAutoRemove), created, 0)
		_, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: c.GetId()})
		if err != nil || !r.resources["volume "+volumeName(c.GetMounts()[0])] {
			r.Errorf("removal returned %v, resources are %v", err, r.resources)
		}
	})
}

func TestWaiterDoesNotRetainOldStates(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web")
		old := weak.Make(r.expect(id, running, 0))
		wait, err := r.Engine.NextExit(id)
		r.must(err)
		go func() { _, _ = wait(r.Context()) }()
		r.must(r.Engine.Pause(r.Context(), id))
		synctest.Wait()
		if runtime.GC(); old.Value() != nil {
			r.Error("a replaced state is still in memory")
		}
		runtime.KeepAlive(wait)
	})
}

func TestDaemonRestartAdoptsProcessesAndRecordsExits(t *testing.T) {
	run(t, func(r *rig) {
		web, frozen, job, temp := r.started("web"), r.started("frozen"), r.started("job"), r.started("temp", withAutoRemove)
		r.must(r.Engine.Pause(r.Context(), frozen))
		r.halt()
		r.exit(job, 4)
		r.exit(temp, 0)
		r.boot()
		r.expect(frozen, paused, 0)
		r.expect(job, exited, 4)
		r.expectEvents(temp, "create", "start", "die", "destroy")
		if c := r.expect(web, running, 0); c.GetStatus().GetPid() == 0 || c.GetNetwork() == nil || r.demands != 2 {
			r.Errorf("adopted %v with %d demands", c, r.demands)
		}
		r.exit(web, 1)
		r.expect(web, exited, 1)
	})
}

func TestRestartPoliciesApplyAfterAReboot(t *testing.T) {
	for _, graceful := range []bool{false, true} {
		run(t, func(r *rig) {
			plain, never := r.started("plain"), r.create("never", policy(always, 0))
			up, down, forced := r.started("up", policy(unlessStopped, 0)), r.started("down", policy(unlessStopped, 0)), r.started("forced", policy(always, 0))
			time.Sleep(time.Second) // the creation times determine the order of the starts
			joined := r.started("joined", policy(always, 0), func(s *standalonepb.Spec) { s.PidContainer = "up" })
			r.stop(down)
			r.stop(forced)
			code := int32(exitLost)
			if graceful {
				r.Engine.Shutdown(r.Context())
				code = 137
			}
			r.halt()
			clear(r.processes)
			r.boot()
			r.expect(plain, exited, code)
			r.expect(never, created, 0)
			r.expect(down, exited, 137)
			for _, id := range []string{up, forced, joined} {
				r.expect(id, running, 0)
			}
		})
	}
}

func TestDamagedRecordKeepsItsData(t *testing.T) {
	run(t, func(r *rig) {
		good, bad := r.started("good"), r.started("bad")
		r.halt()
		r.must(os.WriteFile(filepath.Join(r.dir, bad+live), []byte("{"), 0o600))
		r.boot()
		r.expect(good, running, 0)
		if err := r.start(bad); !errdefs.IsFailedPrecondition(err) || !r.resources["rootfs "+bad] || !r.resources["shim "+bad] {
			r.Errorf("start returned %v, resources are %v", err, r.resources)
		}
		_, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: bad})
		if err != nil || r.resources["rootfs "+bad] {
			r.Errorf("removal returned %v, resources are %v", err, r.resources)
		}
	})
}

func TestNextDaemonFinishesInterruptedCleanup(t *testing.T) {
	run(t, func(r *rig) {
		id := r.create("temp", withAutoRemove)
		r.fail["Remove"], r.fail["Create"] = syscall.EIO, syscall.EIO
		_, errRemove := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id})
		if _, _, err := r.Engine.create(r.Context(), "half", newSpec()); err == nil || errRemove == nil {
			r.Errorf("creation returned %v, and removal %v", err, errRemove)
		}
		r.halt()
		clear(r.fail)
		r.boot()
		r.expectNothingLeft()
	})
}

func TestUnhealthyContainerKeepsRunningAndRecovers(t *testing.T) {
	run(t, func(r *rig) {
		r.checkCode = 1
		id := r.started("web", func(s *standalonepb.Spec) {
			pod.Main(s.GetTask()).Health = &clusterpb.HealthCheck{Test: []string{"CMD", "probe"}}
		})
		time.Sleep(7 * 30 * time.Second)
		if c := r.expect(id, running, 0); c.GetFailingStreak() != 7 || len(c.GetHealthLog()) != healthLogLength {
			r.Errorf("streak %d with %d results", c.GetFailingStreak(), len(c.GetHealthLog()))
		}
		r.with(func() { r.checkCode = 0 })
		time.Sleep(30 * time.Second)
		r.expectEvents(id, "create", "start", "health_status: unhealthy", "health_status: healthy")
	})
}

func TestFailedRenameKeepsTheName(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web")
		r.create("db")
		renameTo := func(name string) error {
			_, err := r.RenameContainer(r.Context(), &standalonepb.RenameContainerRequest{ContainerId: id, Name: name})
			return err
		}
		r.fail["Attach"] = syscall.EIO
		if !errdefs.IsAlreadyExists(renameTo("db")) || !errdefs.IsInvalidArgument(renameTo("a b")) || renameTo("api") == nil || r.expect(id, running, 0).GetName() != "web" {
			r.Error("a rename that must fail had an effect")
		}
		clear(r.fail)
		r.must(renameTo("/api"))
		r.create("web")
		r.expectEvents(id, "create", "start", "rename")
	})
}

func TestLinksFollowARename(t *testing.T) {
	run(t, func(r *rig) {
		db := r.started("db", func(s *standalonepb.Spec) { s.Task.Hostname = "dbhost" })
		web := r.create("web", func(s *standalonepb.Spec) { s.Endpoints[0].Links = []string{"db", "db:sql"} })
		_, err := r.RenameContainer(r.Context(), &standalonepb.RenameContainerRequest{ContainerId: db, Name: "store"})
		r.must(err)
		r.halt()
		r.boot()
		r.must(r.start(web))
		if got, want := r.runs[web].Task.GetSpec().GetHosts()[1:], []string{"192.0.2.2\tdb dbhost store", "192.0.2.2\tsql dbhost store"}; !slices.Equal(got, want) {
			t.Errorf("hosts are %q, want %q", got, want)
		}
	})
}

func TestLinksInTheDefaultBridgeByID(t *testing.T) {
	run(t, func(r *rig) {
		r.started("db")
		endpoint := &standalonepb.EndpointSpec{Network: "id-of-" + defaultBridge, Links: []string{"db:sql"}}
		created := r.create("created", func(s *standalonepb.Spec) { s.Endpoints[0] = endpoint })
		connected := r.create("connected")
		_, err := r.ConnectContainer(r.Context(), &standalonepb.ConnectContainerRequest{ContainerId: connected, Endpoint: endpoint})
		r.must(err)
		for _, id := range []string{created, connected} {
			r.must(r.start(id))
			if env := pod.Main(r.runs[id].Task.GetSpec()).GetEnv(); !slices.Contains(env, "SQL_PORT_80_TCP=tcp://192.0.2.2:80") {
				r.Errorf("the environment is %q", env)
			}
		}
	})
}

func TestUpdateOfOutdatedSettingsIsAConflict(t *testing.T) {
	run(t, func(r *rig) {
		id := r.create("web", func(s *standalonepb.Spec) { s.DockerConfig = []byte("old") })
		request := &standalonepb.UpdateContainerRequest{ContainerId: id, Spec: &standalonepb.Spec{DockerConfig: []byte("new")}, BaseDockerConfig: []byte("old")}
		_, err := r.UpdateContainer(r.Context(), request)
		r.must(err)
		if _, err := r.UpdateContainer(r.Context(), request); !errdefs.IsConflict(err) {
			r.Errorf("the second update of the same settings: %v", err)
		}
	})
}

func TestRunHasLinksHostsPortsAndInheritedVolumes(t *testing.T) {
	run(t, func(r *rig) {
		db := r.expect(r.started("db", func(s *standalonepb.Spec) { s.Task.Hostname = "dbhost" }), running, 0)
		web := r.expect(r.started("web", func(s *standalonepb.Spec) {
			s.Task.Hostname, s.DomainName, s.Task.Hosts = "www", "example.com", []string{"host-gateway outside"}
			s.Endpoints[0].Links, s.VolumesFrom, s.PublishAll = []string{"db:sql"}, []string{"db:ro"}, true
		}), running, 0)
		got := r.runs[web.GetId()].Task.GetSpec()
		if want := []string{"192.0.2.1\toutside", "192.0.2.2\twww.example.com www", "192.0.2.2\tsql dbhost db"}; !slices.Equal(got.GetHosts(), want) {
			r.Errorf("hosts are %q, want %q", got.GetHosts(), want)
		}
		if env := pod.Main(got).GetEnv(); !slices.Contains(env, "SQL_PORT_80_TCP=tcp://192.0.2.2:80") {
			r.Errorf("the environment is %q", env)
		}
		if m := web.GetMounts(); len(m) != 1 || !m[0].GetReadOnly() || volumeName(m[0]) != volumeName(db.GetMounts()[0]) {
			r.Errorf("mounts are %v", m)
		}
		if len(web.GetNetwork().GetPorts()) != 1 || len(web.GetSpec().GetPorts()) != 0 {
			r.Errorf("published %v with the spec's ports %v", web.GetNetwork().GetPorts(), web.GetSpec().GetPorts())
		}
	})
}
