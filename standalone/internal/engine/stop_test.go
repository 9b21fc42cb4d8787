package engine

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func (r *rig) remove(id string, force bool) error {
	_, err := r.RemoveContainer(r.Context(), &standalonepb.RemoveContainerRequest{ContainerId: id, Force: force, Volumes: true})
	return err
}

func TestStopOptionsOverrideTheSpec(t *testing.T) {
	run(t, func(r *rig) {
		for _, tt := range []struct {
			container, options string
			after              time.Duration
			code               int32
		}{
			{`stop_signal:"SIGINT"`, ``, 0, 130},
			{`stop_signal:"SIGINT"`, `signal:"SIGHUP"`, 10 * time.Second, 137},
			{`stop_grace_period{seconds:3}`, ``, 3 * time.Second, 137},
			{`stop_grace_period{seconds:3}`, `timeout{}`, 0, 137},
			{``, `timeout{seconds:-1}`, time.Hour, 0},
		} {
			id, start, options := r.started("", r.main(tt.container)), time.Now(), new(standalonepb.StopOptions)
			time.AfterFunc(time.Hour, func() { r.exit(id, 0) })
			r.merge(options, tt.options)
			_, err := r.StopContainer(r.Context(), &standalonepb.StopContainerRequest{ContainerId: id, Options: options})
			r.must(err)
			r.expect(id, exited, tt.code)
			if took := time.Since(start); took != tt.after {
				r.Errorf("%+v: stopped after %v", tt, took)
			}
		}
	})
}

func TestStopSurvivesItsClientAndTheDaemon(t *testing.T) {
	run(t, func(r *rig) {
		abandon := func(id string) {
			ctx, cancel := context.WithTimeout(r.Context(), time.Second)
			defer cancel()
			_, err := r.StopContainer(ctx, &standalonepb.StopContainerRequest{ContainerId: id})
			r.expectError(err, context.DeadlineExceeded, "")
		}
		id := r.started("web", policy(unlessStopped, 0))
		abandon(id)
		time.Sleep(9 * time.Second)
		r.expect(id, exited, 137)

		r.must(r.start(id))
		abandon(id)
		r.halt()
		r.exit(id, 143)
		r.boot()
		r.expect(id, exited, 143)
	})
}

func TestRequestsThatTheStateForbids(t *testing.T) {
	run(t, func(r *rig) {
		ctx, e, forbidden := r.Context(), r.Engine, errdefs.ErrFailedPrecondition
		id := r.create("web", policy(always, 0))
		r.expectError(e.Pause(ctx, id), forbidden, "is not running")
		r.expectError(e.Kill(ctx, id, syscall.SIGHUP), forbidden, "is not running")

		r.must(r.start(id))
		r.expectError(e.Unpause(ctx, id), forbidden, "is not paused")
		r.exit(id, 1)
		r.expect(id, restarting, 1)
		r.expectError(e.Pause(ctx, id), forbidden, "is restarting")
		r.expectError(r.remove(id, false), forbidden, "container is restarting")

		time.Sleep(time.Second)
		r.must(e.Pause(ctx, id))
		r.expectError(e.Pause(ctx, id), forbidden, "already paused")
		r.expectError(r.start(id), forbidden, "try unpause")
		r.expectError(r.remove(id, false), forbidden, "must be unpaused")
		r.must(r.remove(id, true))
		r.expectNothingLeft()
	})
}

func TestPausedContainerIsNotCheckedAndOnlyAStopResumesIt(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", r.main(`health{test:["CMD", "probe"]}`))
		r.must(r.Engine.Pause(r.Context(), id))
		r.must(r.Engine.Kill(r.Context(), id, syscall.SIGHUP))
		time.Sleep(time.Hour)
		r.must(r.Engine.Unpause(r.Context(), id))
		time.Sleep(45 * time.Second)
		r.must(r.Engine.Pause(r.Context(), id))
		r.stop(id)
		r.expectEvents(id, "create", "start", "pause", "kill", "unpause", "health_status: healthy", "pause", "kill", "unpause", "kill", "die", "stop")
	})
}

func TestEvictionOverridesTheRestartPolicy(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", policy(always, 0))
		Evict(r.Context(), r.Engine, id)
		time.Sleep(time.Hour)
		r.expect(id, exited, 137)
	})
}

func TestWaitConditions(t *testing.T) {
	run(t, func(r *rig) {
		id := r.create("web")
		wait := func(condition standalonepb.AwaitContainerRequest_Condition) <-chan int32 {
			s, code := &stream[standalonepb.AwaitContainerResponse]{ctx: r.Context()}, make(chan int32, 1)
			go func() {
				if r.AwaitContainer(&standalonepb.AwaitContainerRequest{ContainerId: id, Condition: condition}, s) == nil {
					code <- s.sent[1].GetExitCode()
				}
			}()
			synctest.Wait()
			return code
		}
		const notRunning = standalonepb.AwaitContainerRequest_CONDITION_UNSPECIFIED
		beforeStart, nextExit := wait(notRunning), wait(standalonepb.AwaitContainerRequest_CONDITION_NEXT_EXIT)
		removal := wait(standalonepb.AwaitContainerRequest_CONDITION_REMOVED)
		r.must(r.start(id))
		afterStart := wait(notRunning)
		r.exit(id, 3)
		r.expect(id, exited, 3)
		r.must(r.start(id))
		r.must(r.remove(id, true))
		if got, want := [...]int32{<-beforeStart, <-nextExit, <-afterStart, <-removal}, [...]int32{0, 3, 3, 137}; got != want {
			r.Errorf("the exit codes are %v, want %v", got, want)
		}
	})
}
