package raftstore

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/hashicorp/go-hclog"

	"github.com/muster/muster/internal/repeat"
)

// raftLogger returns a raft logger that writes to log. Raft retries some failures forever and logs each attempt
// as an error, several times a second. Levels are therefore lowered by one step and repeated messages are
// rate-limited.
func raftLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&logSink{log: log})
	return l
}

// logSink forwards raft's log messages.
type logSink struct {
	log    *slog.Logger
	filter repeat.Filter
}

// Accept implements hclog.SinkAdapter.
func (s *logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slogLevel(level)
	if !s.log.Enabled(context.Background(), to) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	if to >= slog.LevelInfo && s.repeats(msg, args) {
		return
	}
	s.log.Log(context.Background(), to, "raft: "+msg, args...) //nolint:sloglint // the message comes from raft
}

func (s *logSink) repeats(msg string, args []any) bool {
	key := msg
	if len(args) > 1 {
		key += fmt.Sprint(args[1]) // the member that the message refers to
	}
	_, ok := s.filter.Pass(key)
	return !ok
}

func slogLevel(level hclog.Level) slog.Level {
	switch level {
	case hclog.Error:
		return slog.LevelWarn
	case hclog.Warn:
		return slog.LevelInfo
	default:
		return slog.LevelDebug
	}
}
