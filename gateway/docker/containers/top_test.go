package containers

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	insidepb "github.com/muster/muster/proto/inside/v1"
)

func TestTopColumns(t *testing.T) {
	processes := []*insidepb.Process{{
		Pid: 1, NodePid: 42, User: "www", State: "S", StartedAt: &timestamppb.Timestamp{Seconds: 60}, CpuTime: durationpb.New(5 * time.Second),
		ResidentBytes: 1 << 20, VirtualBytes: 2 << 20, Command: "/bin/sleep 9",
	}}
	for args, want := range map[string]string{
		"-ef":                "[UID PID PPID C STIME TTY TIME CMD] [[www 42 0 5 00:01 ? 00:00:05 /bin/sleep 9]]",
		"waux":               "[USER PID %CPU %MEM VSZ RSS TTY STAT START TIME COMMAND] [[www 42 5.0 25.0 2048 1024 ? S 00:01 00:00:05 /bin/sleep 9]]",
		"-eopid,user":        "[PID USER] [[42 www]]",
		"-o etime -o comm=X": "[ELAPSED X] [[00:01:40 sleep]]",
		"-o wchan":           `ps_args: unknown column "wchan"`,
		"-L":                 `ps_args "-L": use the options -A, -a, -e, -f, -o, -u, -w, -x and --sort`,
	} {
		format, err := psFormat(args)
		table, tableErr := topOf(processes, format, 4<<20, time.Unix(160, 0))
		got := fmt.Sprint(table.Titles, table.Processes)
		if err = cmp.Or(err, tableErr); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %s, want %s", args, got, want)
		}
	}
}
