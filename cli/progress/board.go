package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/convert/human"
)

// board shows the progress of several services, each drawn by a goroutine of its own.
type board struct {
	mu     sync.Mutex
	w      io.Writer
	screen *screen // nil unless output is redrawn in place
	panels []panel
	below  strings.Builder // text written while the screen was in use
}

// panel is a board's display of one service.
type panel struct {
	headline string
	pending  []string // lines of the slots that are not done
	finished bool
}

func newBoard(env *command.Env, services int, quiet bool) *board {
	b := &board{w: env.Err, panels: make([]panel, services)}
	if env.Screen != nil && !quiet {
		b.screen = &screen{w: env.Err, size: env.Screen}
	}
	return b
}

// Write prints text atomically. If output is redrawn in place, the text is buffered until the board
// is closed.
func (b *board) Write(text []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.screen != nil {
		return b.below.Write(text)
	}
	return b.w.Write(text)
}

func (b *board) close() { fmt.Fprint(b.w, b.below.String()) }

// drawer returns the drawer of service number i.
func (b *board) drawer(i int, v view) drawer {
	if b.screen == nil {
		return newStepDrawer(v, b)
	}
	return panelDrawer{view: v, board: b, index: i}
}

// panelDrawer draws one service on a board's screen.
type panelDrawer struct {
	view
	board *board
	index int
}

func (d panelDrawer) draw(r converge.Report) {
	p := panel{headline: d.headline(r), finished: r.Verdict != converge.Waiting}
	for _, s := range r.Slots {
		if !s.Done && len(p.pending) < maxLines {
			p.pending = append(p.pending, d.slot(s))
		}
	}
	b := d.board
	b.mu.Lock()
	defer b.mu.Unlock()
	b.panels[d.index] = p
	columns, rows := b.screen.size()
	lines := arrange(b.panels, usableRows(rows))
	for n, line := range lines {
		lines[n] = human.Ellipsis(line, columns)
	}
	b.screen.redraw(lines)
}

func (d panelDrawer) note(text string) {
	d.board.mu.Lock()
	defer d.board.mu.Unlock()
	d.board.screen.note(text)
}

// arrange returns at most maxRows lines. Headlines take priority over slots, and unfinished services
// over finished ones.
func arrange(panels []panel, maxRows int) (lines []string) {
	shown := slices.DeleteFunc(slices.Clone(panels), func(p panel) bool { return p.headline == "" })
	total := len(shown)
	if total > maxRows {
		maxRows-- // reserve a row for the number of omitted services
		shown = slices.DeleteFunc(shown, func(p panel) bool { return p.finished })
		shown = shown[:min(len(shown), maxRows)]
	}
	spare := maxRows - len(shown)
	for _, p := range shown {
		n := min(len(p.pending), spare)
		lines, spare = append(append(lines, p.headline), p.pending[:n]...), spare-n
	}
	if hidden := total - len(shown); hidden > 0 {
		lines = append(lines, fmt.Sprintf("(%d services not shown)", hidden))
	}
	return lines
}
