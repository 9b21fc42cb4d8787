package restic

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/internal/text"
)

// restic's exit statuses.
const (
	exitLocked        = 11
	exitWrongPassword = 12
)

// maxLine limits a line of output, and maxReason the part of it that an error quotes, in bytes.
const maxLine, maxReason = 1 << 20, 500

// message is a line of restic's JSON output.
type message struct {
	summary
	checkSummary

	Type          string `json:"message_type"`
	BytesDone     int64  `json:"bytes_done"`
	BytesRestored int64  `json:"bytes_restored"`
	TotalBytes    int64  `json:"total_bytes"`
	SnapshotID    string `json:"snapshot_id"`
	Message       string `json:"message"`
	Item          string `json:"item"`
	Error         struct {
		Message string `json:"message"`
	} `json:"error"`
}

// checkSummary is the result of "restic check".
type checkSummary struct {
	Errors      int      `json:"num_errors"`
	BrokenPacks []string `json:"broken_packs"`
}

// messages returns a function that calls f for each line of output. A line of plain text has no Type.
func messages(f func(message) error) func(io.Reader) error {
	return func(r io.Reader) error {
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, maxLine)
		for lines.Scan() {
			var m message
			if json.Unmarshal(lines.Bytes(), &m) != nil {
				m = message{Message: lines.Text()}
			}
			if err := f(m); err != nil {
				return err
			}
		}
		return lines.Err()
	}
}

var errWrongPassword = fmt.Errorf("the password is wrong, or the repository's key file is damaged: %w", errdefs.ErrFailedPrecondition)

var (
	// denial is the message of S3's error AccessDenied, in which Amazon may name the action.
	denial      = lazyregexp.New(`Access Denied|is not authorized to perform`)
	retryNotice = lazyregexp.New(`returned error, retrying after (\S+): (.*)`)
	// damageSigns selects the kind of an error, because restic has no exit status for damage.
	damageSigns = lazyregexp.New(`repository contains errors|ciphertext verification failed|invalid data returned|` +
		`not found in (repository|index)|is too short|zero size|<data/\w+>.*(no such file|does not exist)`)
)

// diagnostics summarizes restic's standard error.
type diagnostics struct {
	// first is the first complaint, retried is the reason for the latest retry, and fatal is the reason for the exit.
	first, retried, fatal string
}

// read fails as soon as the command cannot succeed: restic would continue without a file that it cannot read or write.
// It also fails once restic's backoff for a request exceeds maxDelay.
func (d *diagnostics) read(r io.Reader, maxDelay time.Duration) error {
	return messages(func(m message) error {
		line := oneLine(m.Message)
		switch retry := retryNotice().FindStringSubmatch(line); {
		case m.Error.Message != "":
			return failure(oneLine(m.Item) + ": " + oneLine(m.Error.Message))
		case m.Type == "exit_error":
			d.fatal = line
		case retry != nil:
			d.retried = retry[2]
			if delay, _ := time.ParseDuration(retry[1]); delay > maxDelay {
				return failure("requests keep failing: " + d.retried)
			}
		default:
			d.first = cmp.Or(d.first, line)
		}
		return nil
	})(r)
}

func (d *diagnostics) exitError(exit *os.ProcessState) error {
	switch exit.ExitCode() {
	case exitWrongPassword:
		return errWrongPassword
	case exitLocked:
		holder, _, _ := strings.Cut(d.fatal, " storage ID")
		return fmt.Errorf("%s; the lock of a dead host expires after %.0f minutes: %w", holder, lockLifetime.Minutes(), errdefs.ErrAborted)
	}
	if denial.MatchString(d.first) { // the verdict of a check would be "repository contains errors"
		return failure(d.first)
	}
	reason := cmp.Or(d.fatal, "restic failed: "+exit.String())
	if d.first != "" {
		reason += " (" + d.first + ")"
	}
	return failure(reason)
}

func failure(reason string) error {
	if denial.MatchString(reason) { // a check counts each file that it may not read as damaged
		return fmt.Errorf("%s (%s)", reason, s3.Needs(deniedAction(reason)))
	}
	if damageSigns.MatchString(reason) {
		return fmt.Errorf("it is damaged: %s: %w", reason, errdefs.ErrDataLoss)
	}
	return errors.New(reason)
}

// deniedAction derives the action from the name of the failed call, which restic includes in its message.
func deniedAction(reason string) string {
	switch {
	case strings.Contains(reason, "PutObject"):
		return s3.ActionPut
	case strings.Contains(reason, "RemoveObject"):
		return s3.ActionDelete
	}
	return s3.ActionGet // the node has listed the repository before it started restic
}

// oneLine reduces a message to a line without restic's prefix and stack trace.
func oneLine(s string) string {
	s, _, _ = strings.Cut(s, "\ngithub.com/")
	return text.Clean(strings.Join(strings.Fields(strings.TrimPrefix(s, "Fatal: ")), " "), maxReason)
}
