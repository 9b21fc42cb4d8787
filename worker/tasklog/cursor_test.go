package tasklog

import (
	"strings"
	"testing"
)

// Each step is written by a new logger and read by a new cursor.
func TestCursorResumesAndCountsMissedRecords(t *testing.T) {
	p := newTestNode(t)
	r := &Reader{StateDir: p.StateDir}
	twoFilesOfThree := Limits{MaxSize: 3 * int64(headLen+2), MaxFiles: 2}
	var at Position
	for _, step := range []struct {
		write, read string
		missed      uint64
	}{
		{"ab", "ab", 0},
		{"cd", "cd", 0},
		{"", "", 0},
		{"efghijklm", "jklm", 5},
		{"n", "n", 0},
	} {
		p.store(t, twoFilesOfThree, strings.Split(step.write, "")...)
		c := r.Cursor("t1", at)
		b, err := c.Next()
		c.Close()
		var got []byte
		for _, m := range b.Messages {
			got = append(got, m.GetData()...)
		}
		if err != nil || string(got) != step.read || b.Missed != step.missed || !b.Idle {
			t.Fatalf("%+v: read %q, missed %d, idle %v, error %v", step, got, b.Missed, b.Idle, err)
		}
		at = b.End
	}
}

func TestTrim(t *testing.T) {
	p, record := newTestNode(t), int64(headLen+2)
	p.store(t, Limits{MaxSize: record, MaxFiles: 3}, "a", "b", "c")
	size := Trim(TaskDir(p.StateDir, "t1"), Position{File: 2})
	if got := p.read(t, "t1", all()); got != "bc" || size != 2*record {
		t.Errorf("after Trim the log contains %q and takes %d bytes", got, size)
	}
}
