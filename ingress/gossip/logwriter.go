package gossip

import (
	"log/slog"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// suspectLogLine matches memberlist's log line for a node that did not respond. There is no
// callback for this event. gossip_test.go fails if a new version changes the text.
var suspectLogLine = lazyregexp.New(`Suspect (\S+) has failed`)

// logWriter forwards memberlist's log lines to our logger.
type logWriter struct {
	log     *slog.Logger
	suspect func(id string)
}

// Write handles one log line.
func (w *logWriter) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if m := suspectLogLine().FindStringSubmatch(text); m != nil {
		w.suspect(m[1])
	}
	w.log.Debug(text) //nolint:sloglint // the message comes from memberlist
	return len(line), nil
}
