package backupstore

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/volume/lineage"
)

// terminal returns a terminal at which a user has typed the input.
func terminal(t *testing.T, input string) *os.File {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { keys.Close() })
	number, err := unix.IoctlGetInt(int(keys.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tty.Close() })
	if _, err := keys.WriteString(input); err != nil {
		t.Fatal(err)
	}
	return tty
}

// The files have no markers, like those of earlier releases.
func TestForkedHistoryPrompts(t *testing.T) {
	const original, drill = "muster-c1-20260102T030000Z-90.age", "muster-c1-20260101T130000Z-1767268800000050.age"
	files := lineage.Files(map[string]int64{"muster-c1-20260101T030000Z-70.age": 1, original: 1, drill: 1})
	for input, want := range map[string]string{"y\n": original, "n\ny\n": drill, "\n\n": ""} {
		var prompts strings.Builder
		got, err := newest(t.Context(), &command.Env{In: terminal(t, input), Err: &prompts, Now: time.Now}, "dir", files)
		if got != want || (err == nil) != (want != "") || !strings.Contains(prompts.String(), "recovered at 2026-01-01T12:00:00Z: last backup at 2026-01-01T13:00:00Z") {
			t.Errorf("input %q: got %q, %v; want %q\n%s", input, got, err, want, &prompts)
		}
	}
}
