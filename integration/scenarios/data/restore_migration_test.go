package data

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// The first backup after a restore races with the services, which may migrate the data when they start.
func TestBackupAfterARestoreRecordsTheReleaseThatCanUseItsData(t *testing.T) {
	const job = `  tool: {image: "tool:1", deploy: {mode: replicated-job}`
	file := func(tag, extra string) string {
		text := strings.Replace(releasedStack, "\nvolumes:", "\n"+extra+"\nvolumes:", 1)
		return strings.ReplaceAll(text, `:1"`, ":"+tag+`"`)
	}
	for name, c := range map[string]struct {
		// backedUp is the release of the restored backup, and current the one that runs during the restore.
		backedUp, current, want string
		// extra is another service.
		extra string
	}{
		"later release":   {backedUp: "2", current: "3", want: "nginx:3"},
		"earlier release": {backedUp: "2", current: "1", want: "nginx:2"},
		"migration job":   {backedUp: "2", current: "3", want: "nginx:2", extra: job + "}"},
		"scheduled job":   {backedUp: "2", current: "3", want: "nginx:3", extra: job + `, x-muster: {job: {schedule: "0 4 * * *"}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			withReleasedStack(t, func(o *restoreOperator) {
				for _, tag := range []string{"2", "3"} {
					o.Script("tool:"+tag, executortest.Behaviour{ExitAfter: time.Second})
				}
				o.RunWithInput("m1", file(c.backedUp, c.extra), "stack deploy -c - shop", 0, "")
				o.backUpLater("shop_data")
				o.RunWithInput("m1", file(c.current, c.extra), "stack deploy -c - shop", 0, "")
				o.muster("backup restore -y shop_data", 0, "does not match")
				time.Sleep(time.Minute)
				o.do("stack rm --volumes shop")
				time.Sleep(time.Minute)
				o.do("backup restore -y shop")
				web, _ := o.State().ServiceByName("shop_web")
				if got := pod.Main(web.GetSpec().GetTask()).GetImage(); got != c.want {
					o.T().Errorf("the data runs with %s, want %s", got, c.want)
				}
			})
		})
	}
}
