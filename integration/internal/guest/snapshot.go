package guest

import "time"

// takeSnapshot freezes a container in a systemd scope, with cgroup v2.
func (s *scenario) takeSnapshot() {
	s.muster("run -d --name writer --network none -v data:/d busybox:latest sleep inf")
	s.muster("volume snapshot create --max-pause 5m data")
	if pause, err := time.ParseDuration(s.muster("volume snapshot ls --format {{.Pause}} data")); pause == 0 {
		s.t.Errorf("the writer was not frozen: %v", err)
	}
	s.expect("cat /sys/fs/cgroup$(cut -d: -f3 /proc/$(pgrep -xf 'sleep inf')/cgroup)/cgroup.freeze", "0")
	s.await("journalctl -b -o cat | grep -c 'Started.*freeze-guard'", "1")
	s.muster("rm -f writer")
}
