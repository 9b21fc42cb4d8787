package cluster

import (
	"log/slog"
	"strings"
	"testing"
)

type panickingStringer struct{}

func (panickingStringer) String() string { panic("boom") }

func TestRecoveredPanicViolatesTheInvariants(t *testing.T) {
	for name, tt := range map[string]struct {
		log    func(*slog.Logger)
		caught bool
	}{
		"ordinary error": {func(l *slog.Logger) { l.Error("will retry", "task", "xpanicx") }, false},
		"API handler":    {func(l *slog.Logger) { l.Error("handler panicked", "panic", "boom") }, true},
		"HTTP server": {func(l *slog.Logger) {
			slog.NewLogLogger(l.Handler(), slog.LevelDebug).Print("http: panic serving @: boom")
		}, true},
		"formatting": {func(l *slog.Logger) { l.Info("value", "of", panickingStringer{}) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, Config{Managers: 1, Faults: true}, t.TempDir())
			tt.log((&daemonRun{of: c.Nodes["m1"]}).logger())
			if err := c.Invariants.Check(); (err != nil) != tt.caught || tt.caught && !strings.Contains(err.Error(), "m1 recovered from a panic") {
				t.Errorf("Check = %v", err)
			}
		})
	}
}
