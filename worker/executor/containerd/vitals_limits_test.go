package containerd

import (
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
)

// cpuUse returns the counters of a container that runs and is throttled for the given times in each round.
func cpuUse(used, throttled time.Duration) func(int64) limitUsage {
	return func(round int64) limitUsage {
		return limitUsage{cpuUsed: used * time.Duration(round), cpuThrottled: throttled * time.Duration(round)}
	}
}

func TestKillBeforeTheFirstCheckIsReported(t *testing.T) {
	var w limitWatch
	w.startAtZero()
	if got := w.check(limitUsage{at: time.Now(), oomKills: 1}); !strings.Contains(got, "recently killed") {
		t.Errorf("got %q", got)
	}
}

func TestOnlyASustainedLimitIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		use  func(round int64) limitUsage
		want string
	}{
		"a burst of processes":    {func(i int64) limitUsage { return limitUsage{isAtPIDLimit: i == 3} }, ""},
		"failing forks":           {func(i int64) limitUsage { return limitUsage{failedForks: i} }, "processes and threads"},
		"no descriptors":          {func(int64) limitUsage { return limitUsage{lacksFiles: true} }, "open files"},
		"earlier kills":           {func(int64) limitUsage { return limitUsage{oomKills: 5} }, ""},
		"repeated kills":          {func(i int64) limitUsage { return limitUsage{oomKills: (i + 1) / 2} }, "killing"},
		"one kill":                {func(i int64) limitUsage { return limitUsage{oomKills: min(i, 1)} }, "recently killed"},
		"a tiny CPU limit":        {cpuUse(100*time.Millisecond, 9900*time.Millisecond), "CPU limit"},
		"a background job":        {cpuUse(100*time.Millisecond, 9900*time.Millisecond), ""},
		"a batch job":             {cpuUse(2500*time.Millisecond, 7500*time.Millisecond), ""},
		"a job with many threads": {cpuUse(20*time.Second, 600*time.Second), ""},
		"short bursts":            {cpuUse(50*time.Millisecond, time.Second), ""},
		"a full page cache":       {func(i int64) limitUsage { return limitUsage{memoryLimitHits: i, pageIns: i} }, ""},
		"thrashing":               {func(i int64) limitUsage { return limitUsage{memoryLimitHits: i, pageIns: 9000 * i} }, "memory limit"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w limitWatch
			var got string
			for i := range int64(4) {
				use := tt.use(i)
				use.at = time.Now()
				use.isServer = func() bool { return name != "a background job" }
				got = w.check(use)
				time.Sleep(10 * time.Second)
			}
			if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
				t.Errorf("%s: got %q", name, got)
			}
			isError := finding.SeverityOf(whypb.Cause_CAUSE_LIMIT_REACHED, w.evidence) == finding.SeverityError
			if isError != (name == "repeated kills") {
				t.Errorf("%s: is an error: %t", name, isError)
			}
			time.Sleep(oomRetention)
			if got := w.check(limitUsage{at: time.Now()}); got != "" || w.isSuspect() {
				t.Errorf("%s: after the recovery: %q", name, got)
			}
		})
	}
}

func TestListenerIsFound(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if !hasListener(os.Getpid()) {
		t.Error("no listener was found")
	}
}
