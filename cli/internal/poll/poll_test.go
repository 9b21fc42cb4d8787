package poll_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
)

func TestRun(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		// results are the outcomes of successive checks. The last one repeats.
		results                             string
		timeout, elapsed, interrupt, silent time.Duration
		want                                string
	}{
		"done":                 {results: "a a b done", want: `0 after 3s: <nil> [a b done]`},
		"delayed reports":      {results: "a b b done", silent: 2 * s, want: `0 after 3s: <nil> [b done]`},
		"failure":              {results: "a fail", want: `1 after 1s: failed [a]`},
		"timeout":              {results: "a b", timeout: 2500 * time.Millisecond, want: `5 after 2.5s: late: b [a b]`},
		"done at the timeout":  {results: "a done", timeout: s / 2, want: `0 after 500ms: <nil> [a done]`},
		"no time left":         {results: "done", timeout: s, elapsed: time.Hour, want: `0 after 0s: <nil> [done]`},
		"blocked check":        {results: "a block", timeout: time.Minute, want: `5 after 1m0s: late: a [a]`},
		"blocked first check":  {results: "block", timeout: s, want: `5 after 2s: late: no response []`},
		"interrupt, unlimited": {results: "a", interrupt: time.Hour + s/2, want: `130 after 1h0m0.5s: interrupted: it continues [a]`},
		"interrupted check":    {results: "block", timeout: time.Minute, interrupt: s, want: `130 after 1s: interrupted: it continues []`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if tt.interrupt > 0 {
					time.AfterFunc(tt.interrupt, cancel)
				}
				var reports []string
				start, results := time.Now(), strings.Fields(tt.results)
				err := poll.Loop{
					Period: s, Timeout: tt.timeout, Start: start.Add(-tt.elapsed), ReportDelay: tt.silent, Interrupted: "it continues",
					Report:   func(status string) { reports = append(reports, status) },
					TimedOut: func(status string) error { return errors.New("late: " + status) },
				}.Run(ctx, func(ctx context.Context) (string, bool, error) {
					result := results[0]
					results = results[min(1, len(results)-1):]
					switch result {
					case "fail":
						return result, true, errors.New("failed")
					case "block":
						<-ctx.Done()
						return result, true, ctx.Err()
					}
					return result, result == "done", nil
				})
				if got := fmt.Sprintf("%d after %s: %v %s", command.ExitStatus(err), time.Since(start), err, reports); got != tt.want {
					t.Errorf("got %s, want %s", got, tt.want)
				}
			})
		})
	}
}
