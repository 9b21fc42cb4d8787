package progress

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/proto/lifecycle"
)

func TestDeployLogShowsOnlyProblemsAndLongWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		d := newBoard(&command.Env{Err: &out}, 1, false).drawer(0, view{service: "web"})
		draw := func(slots ...converge.Slot) {
			for _, s := range slots {
				s.Name = "1"
				d.draw(converge.Report{Desired: 1, Slots: []converge.Slot{s}})
			}
		}
		starting := converge.Slot{State: lifecycle.Starting, Reason: "no listener", Activity: "no listener"}
		draw(converge.Slot{State: lifecycle.Pending}, converge.Slot{State: lifecycle.Preparing}, starting)
		time.Sleep(slowStep)
		draw(starting, starting)
		for range 2 {
			draw(
				converge.Slot{State: lifecycle.Failed, Reason: "exit status 1"},
				converge.Slot{State: lifecycle.Ready, Reason: "restarts in 5s, previous task failed: exit status 1", Activity: "restarts in 5s"},
				converge.Slot{State: lifecycle.Starting, Reason: "previous task failed: exit status 1"},
			)
		}
		draw(converge.Slot{State: lifecycle.Running, Done: true})
		if want := "web.1  starting   no listener\nweb.1  failed     exit status 1\n"; out.String() != want {
			t.Errorf("got:\n%s\nwant:\n%s", &out, want)
		}
	})
}

func TestPlainLogShowsAnErrorOnce(t *testing.T) {
	var out strings.Builder
	p := newPlainDrawer(view{service: "web"}, &out)
	for _, s := range []converge.Slot{{State: lifecycle.Pending}, {State: lifecycle.Preparing}, {State: lifecycle.Starting}} {
		s.Reason = "previous task failed: exit status 1"
		p.draw(converge.Report{Desired: 1, Slots: []converge.Slot{s}})
	}
	if strings.Count(out.String(), "exit status 1") != 1 {
		t.Errorf("got:\n%s", &out)
	}
}
