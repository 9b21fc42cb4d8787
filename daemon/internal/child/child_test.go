package child

import (
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestStop(t *testing.T) {
	for name, tt := range map[string]struct {
		script       string
		grace        time.Duration
		exit, logged string
	}{
		"clean exit":    {"echo slow disk >&2; cat", time.Hour, "<nil>", `program=sh message="slow disk"`},
		"failure":       {"cat; echo first >&2; echo last >&2; exit 3", time.Hour, "last (exit status 3)", "message=first"},
		"overlong line": {"head -c 1000000 /dev/zero >&2; cat", time.Hour, "<nil>", ""},
		"ignored input": {"exec sleep 3600", 0, "signal: killed", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			p, err := Start(exec.CommandContext(t.Context(), "sh", "-c", tt.script), slog.New(slog.NewTextHandler(&out, nil)))
			if err != nil {
				t.Fatal(err)
			}
			if !p.Running() || p.Stopped() {
				t.Errorf("before Stop: running %t, stopped %t", p.Running(), p.Stopped())
			}
			p.Stop(tt.grace)
			if p.Running() || !p.Stopped() {
				t.Errorf("after Stop: running %t, stopped %t", p.Running(), p.Stopped())
			}
			if got := fmt.Sprint(p.Wait()); got != tt.exit || !strings.Contains(out.String(), tt.logged) {
				t.Errorf("got %q with the log %q, want %q with %q", got, out.String(), tt.exit, tt.logged)
			}
		})
	}
}
