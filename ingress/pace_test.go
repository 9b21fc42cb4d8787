package ingress

import (
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	type resync struct {
		took     time.Duration
		repaired bool
	}
	const ms = time.Millisecond
	tests := map[string]struct {
		resyncs []resync
		after   time.Duration // time since the last check ended
		want    time.Duration
	}{
		"before the first resync":             {nil, 0, settleDelay},
		"resync without drift":                {[]resync{{ms, false}}, 0, 100 * ms},
		"delay partly elapsed":                {[]resync{{ms, false}}, 60 * ms, 40 * ms},
		"delay fully elapsed":                 {[]resync{{ms, false}}, time.Hour, settleDelay},
		"one repair":                          {[]resync{{ms, true}}, 0, 100 * ms},
		"repeated repairs back off":           {[]resync{{ms, true}, {ms, true}, {ms, true}}, 0, 400 * ms},
		"clean resync resets the backoff":     {[]resync{{ms, true}, {ms, true}, {ms, true}, {ms, false}}, 0, 100 * ms},
		"a slow repair is within the burst":   {[]resync{{950 * ms, true}}, 0, 100 * ms},
		"resyncs after the burst are delayed": {[]resync{{resyncBurst, false}, {50 * ms, false}}, 0, 450 * ms},
		"capped at maxRetry":                  {[]resync{{time.Minute, true}}, 0, maxRetry},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var p pace
			now := time.Now()
			for _, l := range tt.resyncs {
				end := now.Add(l.took)
				p.recordResync(now, end, l.took, l.repaired)
				now = end
			}
			if got := p.wait(now.Add(tt.after)); got != tt.want {
				t.Errorf("waits %s, want %s", got, tt.want)
			}
		})
	}
}

// TestWaitingForCPUDoesNotDelayRepairs checks a repair that was slow only because the host was busy.
func TestWaitingForCPUDoesNotDelayRepairs(t *testing.T) {
	var p pace
	end := time.Now()
	p.recordResync(end.Add(-20*time.Second), end, 10*time.Millisecond, true)
	if got := p.wait(end); got != minRetry {
		t.Errorf("waits %s, want %s", got, minRetry)
	}
}

// TestResyncsUseATenthOfACPU runs resyncs back to back for an hour.
func TestResyncsUseATenthOfACPU(t *testing.T) {
	const each = 500 * time.Millisecond
	var p pace
	var spent time.Duration
	start := time.Now()
	for now := start; now.Sub(start) < time.Hour; now = now.Add(each + p.wait(now.Add(each))) {
		p.recordResync(now, now.Add(each), each, false)
		spent += each
	}
	if extra := spent - time.Hour/resyncShare; extra < 0 || extra > resyncBurst+2*each {
		t.Errorf("resyncs used %s in an hour", spent)
	}
}

// TestConstantNotificationsDoNotStarveResync checks that constant external changes do not postpone drift
// checks forever.
func TestConstantNotificationsDoNotStarveResync(t *testing.T) {
	var p pace
	now := time.Now()
	for range 2 {
		wait := p.wait(now)
		if got := p.wait(now.Add(wait / 2)); got != wait/2 {
			t.Errorf("another notification after half of %s: remaining delay %s", wait, got)
		}
		now = now.Add(wait)
		if got := p.wait(now); got != 0 {
			t.Errorf("another notification after %s: remaining delay %s, want 0", wait, got)
		}
		p.recordResync(now, now.Add(time.Millisecond), time.Millisecond, false)
	}
}

// TestDelayAfterChange checks that back-to-back changes use half of the time, and that the delay between them
// is limited.
func TestDelayAfterChange(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		0: minChangeDelay, time.Microsecond: minChangeDelay, 50 * time.Millisecond: 50 * time.Millisecond, time.Minute: maxChangeDelay,
	} {
		if got := delayAfterChange(took); got != want {
			t.Errorf("rest(%s) = %s, want %s", took, got, want)
		}
	}
}

// TestApplyRecordsCPUTime checks that applying records its CPU time, excluding time spent waiting for a CPU.
func TestApplyRecordsCPUTime(t *testing.T) {
	l := newLab(t, 1, false)
	p := l.nodes[0].plane
	start := time.Now()
	l.apply()
	if spent, took := time.Duration(p.spent.Load()), time.Since(start); spent <= 0 || spent > took {
		t.Errorf("used %s of CPU time in %s", spent, took)
	}
}
