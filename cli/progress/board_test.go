package progress

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
)

func TestArrange(t *testing.T) {
	panels := []panel{{headline: "a", finished: true}, {headline: "b", pending: []string{"b.1", "b.2"}}, {}, {headline: "c", pending: []string{"c.1"}}}
	for maxRows, want := range map[int]string{
		9: "a b b.1 b.2 c c.1", 4: "a b b.1 c", 3: "a b c", 2: "b (2 services not shown)", 1: "(3 services not shown)",
	} {
		if got := strings.Join(arrange(panels, maxRows), " "); got != want {
			t.Errorf("in %d rows: %q, want %q", maxRows, got, want)
		}
	}
}

func TestBoardBuffersTextWhileRedrawing(t *testing.T) {
	var out strings.Builder
	b := newBoard(&command.Env{Err: &out, Screen: func() (int, int) { return 18, 24 }}, 2, false)
	b.drawer(1, view{service: "web"}).draw(converge.Report{Running: 1, Desired: 1})
	fmt.Fprintln(b, "web: converged")
	b.drawer(0, view{service: "db"}).draw(converge.Report{Desired: 1})
	b.close()
	const web = "\x1b[2Kweb: 1 of 1 runni…\n\x1b[J"
	if want := web + "\x1b[1A\x1b[2Kdb: 0 of 1 running\n" + web + "web: converged\n"; out.String() != want {
		t.Errorf("screen:\n%q\nwant:\n%q", out.String(), want)
	}
}

func TestLowestExitStatusWins(t *testing.T) {
	for want, errs := range map[int][]error{
		command.ExitFailure: {command.Exit(command.ExitPaused), nil, errors.New("failed")},
		command.ExitPaused:  {command.Exit(command.ExitTimeout), command.Exit(command.ExitPaused)},
	} {
		if got := command.ExitStatus(joinByExitStatus(errs)); got != want {
			t.Errorf("exit status %d, want %d", got, want)
		}
	}
}
