package engine

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/proto/template"
)

func TestRestartingContainerKeepsItsVolume(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("db", policy(always, 0), func(s *standalonepb.Spec) {
			data := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}
			s.Task.Containers[0].Mounts = []*clusterpb.Mount{{Target: "/d", Source: &clusterpb.Mount_Volume{Volume: data}}}
		})
		task := &clusterpb.Task{Id: "task", Spec: Task(r.expect(id, running, 0)).GetSpec()}
		admitted := make(chan error, 1)
		go func() { admitted <- r.Engine.cfg.Users.AdmitTask(r.Context(), task, template.Node{}, func(string) {}) }()
		for range 4 {
			r.exit(id, 1)
			time.Sleep(time.Second)
			r.expect(id, running, 0)
		}

		c, err := r.Engine.byID(id)
		r.must(err)
		unlock, err := c.lock(r.Context(), c.files) // delays the start, but not the stop
		r.must(err)
		time.AfterFunc(time.Second, unlock)
		r.must(c.restart(r.Context(), nil))

		r.exit(id, 1)
		r.expect(id, restarting, 1)
		r.stop(id)
		time.Sleep(time.Second)
		if len(admitted) == 0 {
			r.Fatal("the task still waits for the stopped container")
		}
		r.must(<-admitted)
	})
}
