package morning

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// firstCrash is logged by the first crash of the loop. The later ones complain only about its lock file.
const firstCrash = "<b>unknown queue</b>"

// period is the time in which an incident began.
type period struct{ from, to time.Time }

// night is a cluster of three managers and a worker, and the times of its incidents.
type night struct {
	*fleet.Fleet
	t      *testing.T
	shell  story.Workflow // root on the first manager
	mail   mailServer
	worker *nodes.Node

	slowRelease, leak, diskFills, crashLoop, election, repair, reboot period
	oldLeader, newLeader                                              *nodes.Node
	why                                                               string // the diagnosis of the crash loop under the new leader
}

func startNight(t *testing.T) *night {
	t.Helper()
	mailpit := needs.Cached(t, "mailpit/bin/mailpit")
	rack := nodes.Build(t, nodes.Config{Nodes: 4, Disk: 512 << 20})
	n := &night{t: t, mail: startMailServer(t, mailpit, rack.Clients[0]), worker: rack.Nodes[3]}
	n.Fleet = fleet.Make(rack, t, 3)
	n.Load(pack.Busybox("busybox:latest"))
	n.shell = story.Workflow{T: t, Node: n.Nodes[0], Dir: t.TempDir(), Bin: needs.Runtime(t, "muster")}
	n.shell.Must("cp " + story.Try(filepath.Abs("testdata")).Must(t) + "/*.yaml .")
	n.Nodes[0].MustMuster("notify", "add", "mail", "--url", n.mail.receiverURL())
	n.shell.Must(`muster user create --role deployer,stack=shop alice && muster context export shop --user alice
		muster user create --role deployer,stack=blog bob && muster context export blog --user bob`)
	n.deploy("shop", "")
	n.deploy("blog", "")
	go n.visit()
	return n
}

// asOwner prefixes a command so that it runs as the deployer of a stack.
func asOwner(stack, command string) string {
	return fmt.Sprintf(`unset MUSTER_HOST; export MUSTER_CONTEXT_DATA="$(cat %s.mustercontext)"; %s`, stack, command)
}

func (n *night) deploy(stack, variables string) {
	n.t.Helper()
	n.shell.Must(asOwner(stack, fmt.Sprintf("%s muster stack deploy -c %s.yaml %[2]s", variables, stack)))
}

// visit requests the shop's page through the managers in turn, until the test ends.
func (n *night) visit() {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: fleet.RoundRobin(&n.Clients[0].Namespace, n.Nodes[:3]...)}
	client := &http.Client{Transport: transport, Timeout: 5 * time.Second}
	for ticks := time.Tick(time.Second); n.t.Context().Err() == nil; <-ticks {
		if response, err := client.Get("http://shop.test/"); err == nil { // a manager is off for a while
			response.Body.Close()
		}
	}
}

// stage causes an incident, and returns when it began.
func (n *night) stage(name string, cause func()) period {
	p := period{from: time.Now()}
	n.t.Logf("%s %s", p.from.Format(time.TimeOnly), name)
	cause()
	p.to = time.Now()
	return p
}

// awaitFinding waits until "CODE SUBJECT" is listed, or is no longer listed.
func (n *night) awaitFinding(finding string, listed bool) {
	n.t.Helper()
	n.Eventually(fmt.Sprintf("%s to be listed: %t", finding, listed), 6*time.Minute, func() error {
		out := n.Nodes[0].Muster("findings", "--format", "{{.Code}} {{.Subject}}")
		if out.Exit != 0 || strings.Contains(out.Stdout, finding+"\n") != listed {
			return fmt.Errorf("findings: %s%s", out.Stdout, out.Stderr)
		}
		return nil
	})
}

// pass lets the incidents happen, and repairs all but the slow release. The pauses give each state samples of its own.
func (n *night) pass() {
	const slow = "DELAY=1.5 "
	time.Sleep(2 * time.Minute)
	n.slowRelease = n.stage("a slow release", func() { n.deploy("shop", slow) })
	n.leak = n.stage("a memory leak", func() { n.deploy("shop", slow+"ENTRY_BYTES=300000") })
	n.diskFills = n.stage("a disk fills", func() { n.deploy("blog", "THUMBNAIL_BYTES=2000000") })
	time.Sleep(time.Minute)
	n.crashLoop = n.stage("a crash loop", func() { n.deploy("shop", slow+"ENTRY_BYTES=300000 QUEUE=new") })
	n.awaitFinding("exits-at-once shop_mailer", true)
	n.awaitFinding("disk-full "+n.worker.Name, true)
	time.Sleep(time.Minute)

	n.oldLeader = story.LeaderOf(n.t, n.Fleet)
	n.election = n.stage("the leader's daemon dies", func() {
		n.oldLeader.KillDaemon()
		time.Sleep(20 * time.Second)
		n.oldLeader.Start()
		n.AwaitReady(len(n.Nodes) - 1) // the worker's disk is full
	})
	n.newLeader = story.LeaderOf(n.t, n.Fleet)
	// If the mailer was on the old leader, it has a new task.
	n.Eventually("the mailer to crash again", time.Minute, func() error {
		n.why = n.shell.Run("muster service why shop_mailer").Stdout
		if !strings.HasPrefix(n.why, "exits immediately") {
			return fmt.Errorf("why: %s", n.why)
		}
		return nil
	})

	n.shell.Must("find " + n.worker.StateDir() + "/volumes -name thumbnails -exec truncate --size 0 {} +")
	n.AwaitReady(len(n.Nodes))
	n.deploy("blog", "")
	n.repair = n.stage("the shop is repaired", func() { n.deploy("shop", slow) })
	n.awaitFinding("exits-at-once shop_mailer", false)
	// The finding of a node that shuts down before its recovery is confirmed ends only after the reboot.
	n.Eventually("the timeline to have the end of disk-full", 3*time.Minute, func() error {
		if entries := n.timeline(n.t, n.worker.Name); !slices.ContainsFunc(entries, matching("resolved disk-full")) {
			return fmt.Errorf("timeline: %v", entries)
		}
		return nil
	})

	n.reboot = n.stage("the worker reboots", func() {
		n.worker.Shutdown()
		time.Sleep(150 * time.Second)
		n.worker.Start()
		n.AwaitReady(len(n.Nodes))
	})
	n.AwaitRunning("blog_uploads", 1)
	time.Sleep(2 * time.Minute)
}
