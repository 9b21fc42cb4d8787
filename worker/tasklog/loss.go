package tasklog

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	// lossPeriod is how often the daemon checks for lost lines.
	lossPeriod = 10 * time.Second
	// lossQuiet is the time without a loss after which the next loss is a new incident.
	lossQuiet = time.Hour
)

// lossError is a failure to store records.
type lossError struct {
	error
	records []byte
}

// lossFile stores the number of lines that could not be stored, and the last error. The file is in the run
// directory. The logger cannot report the loss in its own log, because that log is on the same disk as the
// tasks' logs, which may be full.
func lossFile(runDir string) string { return filepath.Join(runDir, "logger.lost") }

// Lost returns the number of log lines that the node's loggers could not store, and the last cause.
func Lost(runDir string) (lines uint64, cause string) {
	raw, _ := os.ReadFile(lossFile(runDir)) // missing until a logger has run
	count, cause, _ := strings.Cut(strings.TrimSpace(string(raw)), " ")
	lines, _ = strconv.ParseUint(count, 10, 64)
	return lines, cause
}

// countLost adds to the count. The file has a fixed size and is overwritten in place, so only the first call needs
// free space.
func countLost(runDir string, lines int, cause string) {
	f, err := os.OpenFile(lossFile(runDir), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return // there is nowhere left to report it
	}
	defer f.Close()
	before, _ := Lost(runDir)
	_, _ = fmt.Fprintf(f, "%20d %-400.400s", before+uint64(lines), cause)
}

// WarnOfLoss logs a warning when the logger starts to lose lines. It warns again only if no line was lost for the
// duration lossQuiet in between. It runs until ctx is done.
func WarnOfLoss(ctx context.Context, runDir string, log *slog.Logger) {
	last, _ := Lost(runDir)
	var lostAt time.Time
	for wait.Sleep(ctx, wait.UntilTick(lossPeriod)) {
		lines, cause := Lost(runDir)
		if lines > last {
			if time.Since(lostAt) > lossQuiet {
				log.WarnContext(ctx, "container logs cannot be stored and are discarded", "lines", lines-last, "err", cause)
			}
			lostAt = time.Now()
		}
		last = lines
	}
}
