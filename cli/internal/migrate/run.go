package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/system"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/bytecount"
	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/text"
)

// maxNameColumn keeps one long path from widening all rows.
const maxNameColumn = 40

// migration applies a plan.
type migration struct {
	env      *command.Env
	docker   source
	muster   destination
	info     system.Info
	planOnly bool
}

// run prints a row for each step as soon as it has a result. A failed step does not affect the others.
func (m migration) run(ctx context.Context, steps []plan.Step) error {
	width := len("NAME")
	for _, s := range steps {
		width = min(max(width, len(s.Name)), maxNameColumn)
	}
	row := func(kind plan.Kind, name string, status plan.Status, detail string) {
		line := fmt.Sprintf("%-7s   %-*s   %-7s   %s", kind, width, name, status, detail)
		fmt.Fprintln(m.env.Out, command.Printable(strings.TrimSpace(line)))
	}
	row("KIND", "NAME", "STATUS", "DETAILS")
	var incomplete []string
	for _, s := range steps {
		s, err := m.apply(ctx, s)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			s.Status, s.Detail = plan.Failed, describe(err)
		}
		if s.Status == plan.Blocked || s.Status == plan.Failed {
			incomplete = append(incomplete, string(s.Kind)+" "+s.Name)
		}
		row(s.Kind, s.Name, s.Status, s.Detail)
	}
	if len(incomplete) == 0 || m.planOnly {
		return nil
	}
	return fmt.Errorf("the migration is incomplete: resolve %s, and run the command again", text.List(incomplete, 3))
}

func describe(err error) string {
	if errors.Is(err, fs.ErrPermission) {
		return command.Text(err) + ": run the command as root"
	}
	return command.Text(err)
}

// apply returns the step with its result.
func (m migration) apply(ctx context.Context, s plan.Step) (plan.Step, error) {
	if s.Volume != nil {
		return m.applyVolume(ctx, s)
	}
	if s.Status != plan.Copy {
		return s, nil
	}
	if s.Kind == plan.Image {
		s.Detail = human.Size(s.Image.Size)
	}
	if m.planOnly {
		return s, nil
	}
	s.Status = plan.Copied
	if s.Kind == plan.Image {
		return s, m.copyImage(ctx, s)
	}
	return s, m.copyFile(ctx, s)
}

// join joins the parts of a detail that are not empty.
func join(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

const redrawPeriod = 200 * time.Millisecond

// meter returns a writer that shows the number of bytes written, if standard error is a terminal. Call erase after the
// last write has returned.
func (m migration) meter(title string) (_ io.Writer, erase func()) {
	if m.env.Screen == nil {
		return io.Discard, func() {}
	}
	const eraseLine = "\r\x1b[K"
	return &bytecount.Writer{Now: m.env.Now, Period: redrawPeriod, Report: func(total int64) {
		fmt.Fprintf(m.env.Err, "%s%s: %s", eraseLine, human.Ellipsis(title, maxNameColumn), human.Size(total))
	}}, func() { fmt.Fprint(m.env.Err, eraseLine) }
}
