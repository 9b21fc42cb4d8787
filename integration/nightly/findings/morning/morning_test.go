package morning

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// After a night of six incidents, one command for each says what happened, since when, and after which change.
func TestMorningAfter(t *testing.T) {
	n := startNight(t)
	n.pass()
	t.Run("slow release", n.checkSlowRelease)
	t.Run("memory leak", n.checkLeak)
	t.Run("full disk", n.checkDisk)
	t.Run("crash loop", n.checkCrashLoop)
	t.Run("reboot", n.checkReboot)
	t.Run("new leader", n.checkElection)
	t.Run("scopes", n.checkScopes)
	t.Run("mail", n.checkMail)
}

func (n *night) checkSlowRelease(t *testing.T) {
	n.timeline(t, "shop").find(t, "deploy shop alice DELAY", n.slowRelease)
	latency := n.samples(t, "route stats shop.test", "route", "{{.Requests}} {{.P50}}")
	for _, s := range latency {
		requests, median, _ := strings.Cut(s.values, " ")
		if s.gap || requests == "0" {
			continue
		}
		duration, err := time.ParseDuration(median)
		isBefore, isAfter := s.to.Before(n.slowRelease.from), s.from.After(n.slowRelease.to)
		if err != nil || (isBefore && duration > time.Second) || (isAfter && duration < time.Second) {
			t.Errorf("the median from %v is %q, but the release was at %v", s.from, median, n.slowRelease.from)
		}
	}
	latency.at(t, n.slowRelease.from.Add(-time.Minute))
	latency.at(t, n.slowRelease.to.Add(2*time.Minute))
}

func (n *night) checkLeak(t *testing.T) {
	shop := n.timeline(t, "shop")
	shop.find(t, "deploy shop alice ENTRY_BYTES", n.leak)
	shop.find(t, "crash shop_cache OOM", period{n.leak.to, n.reboot.from})
	if i := slices.IndexFunc(shop, matching("resolved out-of-memory")); i >= 0 && shop[i].Time.Before(n.repair.from) {
		t.Errorf("%v precedes the repair at %v", shop[i], n.repair.from)
	}
	memory := n.samples(t, "service stats shop_cache", "service", "{{.MemPeakBytes}}")
	checkGrowth(t, memory, n.leak, 16<<20)
}

func (n *night) checkDisk(t *testing.T) {
	n.timeline(t, "blog").find(t, "deploy blog bob THUMBNAIL_BYTES", n.diskFills)
	worker := n.timeline(t, n.worker.Name)
	worker.find(t, "finding disk-full blog_media", period{n.diskFills.from, n.election.from})
	worker.find(t, "resolved disk-full", period{n.election.to, n.reboot.to})
	size := n.samples(t, "volume stats blog_media", "volume", "{{.DiskBytes}}")
	checkGrowth(t, size, n.diskFills, 64<<20)
}

// checkGrowth checks that a size was below a limit before an incident, and exceeded it afterwards.
func checkGrowth(t *testing.T, sizes series, incident period, limit int) {
	t.Helper()
	exceeds := func(s sample) bool {
		size, err := strconv.Atoi(s.values)
		return err == nil && size > limit
	}
	first := slices.IndexFunc(sizes, exceeds)
	if first < 1 || sizes[first].to.Before(incident.from) {
		t.Errorf("the size must first exceed %d after %v: %v", limit, incident.from, sizes)
	}
}

func (n *night) checkCrashLoop(t *testing.T) {
	mailer := n.timeline(t, "shop_mailer")
	mailer.find(t, "deploy alice QUEUE", n.crashLoop)
	mailer.find(t, "crash shop_mailer", period{n.crashLoop.from, n.crashLoop.to.Add(time.Minute)})
	mailer.find(t, "finding exits-at-once", period{n.crashLoop.from, n.election.from})
	mailer.find(t, "resolved exits-at-once", period{n.repair.from, n.reboot.to})
	if logs := n.output(t, "muster service logs shop_mailer"); !strings.Contains(logs, firstCrash) {
		t.Errorf("the repair has deleted the log of the first crash: %q", logs)
	}
	if !strings.Contains(n.why, firstCrash) || strings.Contains(n.why, "\x1b") {
		t.Errorf("why must quote the first crash, without its escape character: %q", n.why)
	}
}

func (n *night) checkReboot(t *testing.T) {
	reboot := n.timeline(t, "").find(t, "reboot "+n.worker.Name, n.reboot)
	n.timeline(t, "blog").find(t, "reboot "+n.worker.Name, n.reboot)
	if disk := n.samples(t, "node stats "+n.worker.Name, "disk", ""); !disk.at(t, reboot.Time.Add(-time.Minute)).gap {
		t.Errorf("the minute before %v is not a gap: %v", reboot.Time, disk)
	}
}

func (n *night) checkElection(t *testing.T) {
	cluster := n.timeline(t, "")
	cluster.find(t, "leader "+n.newLeader.Name, n.election)
	if slices.ContainsFunc(cluster, matching("reboot "+n.oldLeader.Name)) {
		t.Errorf("only the daemon of %s restarted: %v", n.oldLeader.Name, cluster)
	}
}

func (n *night) checkScopes(t *testing.T) {
	const everything = `set -e; muster timeline; muster stats --since 2h; muster node stats`
	for own, other := range map[string]string{"shop": "blog", "blog": "shop"} {
		history := n.output(t, asOwner(own, everything))
		if !strings.Contains(history, own+"_") || strings.Contains(history, other) {
			t.Errorf("the deployer of %s must see only its history:\n%s", own, history)
		}
	}
}

func (n *night) checkMail(t *testing.T) {
	messages := n.mail.messages(t)
	// The code is "exited" if the message precedes the second crash, and "exits-at-once" otherwise.
	for _, words := range [][]string{{"ERROR service shop_mailer: exit", firstCrash}, {"disk-full", "blog_media"}} {
		if !slices.ContainsFunc(messages, func(m message) bool { return containsAll(m.Subject+m.Text, words) }) {
			t.Errorf("no message has %q: %q", words, messages)
		}
	}
	for _, m := range messages {
		if m.HTML != "" || strings.Contains(m.Text, "\x1b") {
			t.Errorf("a message is not plain text: %q", m)
		}
	}
}
