// Package driver implements the protocols of log receivers. A [Driver] makes one attempt to deliver
// a batch; package logship handles buffering and retries.
package driver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/logdriver"
)

// Driver delivers the lines of one container. It is not safe for concurrent use.
type Driver interface {
	// Send returns nil once the receiver has the lines, as far as the protocol can confirm. After an error, some lines
	// may have arrived. The caller may resend the entire batch, unless the error is a [*RejectedError].
	Send(ctx context.Context, lines []Line) error
	// Close closes the connection. A later Send opens a new one.
	Close()
}

// RejectedError reports that a receiver permanently rejected some lines of a batch. The receiver accepted the other
// lines.
type RejectedError struct {
	Lines  int
	Reason string
	// TooLarge is true if the receiver may accept the lines in smaller batches.
	TooLarge bool
}

func (e *RejectedError) Error() string { return "rejected by the receiver: " + e.Reason }

// StatusError reports that a receiver did not accept a batch, but may accept it later.
type StatusError struct {
	Reason string
	// RetryAfter is the delay that the receiver requested, or 0.
	RetryAfter time.Duration
}

func (e *StatusError) Error() string { return "the receiver returned " + e.Reason }

// Line is a line of output, or a piece of one.
type Line struct {
	At     time.Time
	Stderr bool
	// Text has no newline.
	Text []byte
	// Piece is nil for a complete line.
	Piece *Piece
}

// Piece is the metadata that a receiver needs to reassemble a split line.
type Piece struct {
	// ID is the same for all pieces of a line; Ordinal counts them from 1.
	ID      string
	Ordinal int
	Last    bool
}

func (l Line) stream() string {
	if l.Stderr {
		return "stderr"
	}
	return "stdout"
}

// severity returns the syslog severity of the line. As in Docker, it is "error" for stderr and "informational" for
// stdout.
func (l Line) severity() int {
	if l.Stderr {
		return 3
	}
	return 6
}

// continued reports whether another piece of the line follows.
func (l Line) continued() bool { return l.Piece != nil && !l.Piece.Last }

// Source describes the container whose lines are sent.
type Source struct {
	ID, Name, Image string
	// Service and Node are names, not IDs.
	Service, Node string
	// Tag is the expanded "tag" option, or empty.
	Tag string
	// Attrs are the labels and environment variables that the options select.
	Attrs map[string]string
}

// Details returns the attributes, including the tag if one is set.
func (s Source) Details() map[string]string {
	details := maps.Collect(maps.All(s.Attrs))
	if s.Tag != "" {
		details["tag"] = s.Tag
	}
	return details
}

// tag returns Tag or, if that is empty, the container's short ID, as in Docker.
func (s Source) tag() string { return cmp.Or(s.Tag, id.Short(s.ID)) }

// New returns the driver that cfg specifies, without connecting. json-file writes into dir and
// requires the limits in cfg to be set.
func New(cfg logdriver.Config, src Source, dir string) (Driver, error) {
	switch cfg.Name {
	case logdriver.JSONFile:
		return newJSONFile(cfg, src, dir), nil
	case logdriver.Journald:
		return newJournald(cfg, src), nil
	case logdriver.Syslog:
		return newSyslog(cfg, src), nil
	case logdriver.Fluentd:
		return newFluentd(cfg, src), nil
	case logdriver.OTLP:
		return newOTLP(cfg, src), nil
	}
	return nil, fmt.Errorf("the log driver %s has no receiver: %w", cfg.Name, errdefs.ErrInvalidArgument)
}
