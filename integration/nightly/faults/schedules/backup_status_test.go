package schedules

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// mismatchWarning is part of each message about a backup that other settings ran on.
const mismatchWarning = "does not match"

var (
	columnGap    = regexp.MustCompile(`\s{2,}`)
	changesSince = regexp.MustCompile(`^changes since (less than a|about an?|\d+) (second|minute|hour)s? ago`)
)

// A promise is a cell of "backup status".
type promise struct {
	text string
	// since is the earliest time that the text allows for the copy. It is zero if the cell promises no copy.
	since time.Time
}

func (p promise) isGiven() bool { return !p.since.IsZero() }

// parsePromise reads a cell that was printed after a time. Seconds and minutes are rounded down, and hours to the nearest.
func parsePromise(text string, after time.Time) promise {
	m := changesSince.FindStringSubmatch(text)
	if m == nil {
		return promise{text: text}
	}
	n, _ := strconv.Atoi(m[1])
	if strings.HasPrefix(m[1], "about") {
		n = 1
	}
	age := map[string]time.Duration{
		"second": time.Duration(n+1) * time.Second,
		"minute": time.Duration(n+1) * time.Minute,
		"hour":   time.Duration(n)*time.Hour + 30*time.Minute,
	}
	return promise{text, after.Add(-age[m[2]])}
}

// statusRow is a row of "backup status", with its notes.
type statusRow struct {
	nodeLoss, clusterLoss promise
	notes                 string
}

// backupStatus has the rows by kind and name, such as "volume shop_data".
type backupStatus map[string]statusRow

func (s backupStatus) of(a *app) statusRow { return s["volume "+a.volume()] }

// readStatus parses the output that a user sees.
func (o *owner) readStatus() backupStatus {
	asked, out := time.Now(), o.must("backup status")
	rows := make(backupStatus)
	for line := range strings.Lines(out.Out + out.Err) {
		line = strings.TrimSpace(line)
		if cells := columnGap.Split(line, -1); len(cells) >= 4 && cells[0] != "KIND" {
			rows[cells[0]+" "+cells[1]] = statusRow{nodeLoss: parsePromise(cells[2], asked), clusterLoss: parsePromise(cells[3], asked)}
			o.notef("#    %s", strings.Join(cells, " | "))
			continue
		}
		for name, row := range rows {
			if strings.Contains(line, name+": ") {
				row.notes += line
				rows[name] = row
				o.notef("#    %s", line)
			}
		}
	}
	return rows
}

// expectPromise checks that the status counts a backup that was taken after a time, or gives a reason for doubt.
func (o *owner) expectPromise(a *app, taken time.Time) {
	status := o.readStatus()
	p := status.of(a).clusterLoss
	isDoubted := a.wasDamaged && strings.HasPrefix(p.text, "unknown")
	if !isDoubted && p.since.Before(taken.Add(-time.Minute)) {
		o.report(violation(errNoPromise, "the loss of the cluster would cost %s: %s", a.volume(), p.text))
	}
}

// A claim is a promise for a volume, at a point in the volume's history.
type claim struct {
	promise
	app     *app
	history []commit
}

func (o *owner) claim(a *app, p promise) claim { return claim{p, a, o.dbs.commits(a.volume())} }

// awaitStart returns the content that the first server after a claim has found.
func (o *owner) awaitStart(c claim, kind error) (found commit) {
	o.await(func() error {
		later := o.dbs.commits(c.app.volume())[len(c.history):]
		i := slices.IndexFunc(later, func(c commit) bool { return c.start })
		if i < 0 {
			return violation(kind, "no database starts on %s", c.app.volume())
		}
		found = later[i]
		return nil
	})
	return found
}

// verify checks that the recovered database has exactly the rows that it had at some time since the promised one.
func (o *owner) verify(c claim) {
	found := o.awaitStart(c, errPromiseBroken)
	all := o.dbs.commits(c.app.volume())
	all = all[:max(0, slices.IndexFunc(all, func(other commit) bool { return other.start && other.at.Equal(found.at) }))]
	first := len(all) - 1
	for first > 0 && all[first].at.After(c.since) {
		first--
	}
	hasRows := func(other commit) bool { return other.Row == found.Row }
	switch {
	case o.failed():
	case found.Row == 0:
		o.report(violation(errPromiseBroken, "%s has no usable database, after %q", c.app.volume(), c.text))
	case !slices.ContainsFunc(all[first:], hasRows):
		o.report(violation(errPromiseBroken, "%s ends with row %d, but %q promised row %d or a later state",
			c.app.volume(), found.Row, c.text, all[first].Row))
	default:
		o.reach(promiseKept)
	}
}

// checkChoice checks the data of a restore in which the owner has named no copy.
func (o *owner) checkChoice(a *app, found commit) {
	if found.Damage != 0 && found.Damage == a.failedDamage {
		o.report(violation(errFailedChosen, "%s has the damaged rows", a.volume()))
	}
}

// checkLogin checks that the application can use its data. If it cannot, the owner runs the command that the restore has
// printed, and afterwards its undo, because the owner's files still have the newer password.
func (o *owner) checkLogin(a *app, restore string) {
	if !o.isLockedOut(a) {
		return
	}
	locked, before := o.dbs.current(a.volume()), o.dbs.client(a.volume())
	advice := regexp.MustCompile(`muster (backup restore --definition-only ` + a.name + ` \w+)`).FindStringSubmatch(restore)
	if advice == nil {
		o.report(violation(errLockedOut, "%s has %+v, and no command was printed: %s", a.name, before, restore))
		return
	}
	o.must("%s", advice[1])
	o.awaitRunning(a)
	if _, err := o.dbs.status(a.volume()); err != nil {
		o.report(violation(errLockedOut, "%s: %v", a.name, err))
	}
	o.recordLockout(a, func() {
		o.must("stack rollback %s", a.name)
		o.awaitRunning(a)
	})
	last := o.dbs.current(a.volume())
	if after := o.dbs.client(a.volume()); after != before || !o.dbs.contains(last.Row, locked.Row) {
		o.report(violation(errUndoLostRows, "%s had %+v and row %d, and has %+v and row %d", a.name, before, locked.Row, after, last.Row))
	}
	o.lockedRows = append(o.lockedRows, locked.Row)
	o.reach(definitionDeployed)
}

// isLockedOut reports whether the application cannot use data that it could use at the time of the copy.
func (o *owner) isLockedOut(a *app) bool {
	o.awaitRunning(a)
	_, err := o.dbs.status(a.volume())
	return err != nil && !o.failed() && !slices.Contains(o.lockedRows, o.dbs.current(a.volume()).Row)
}

// expectWarning checks that an output has announced a lockout.
func (o *owner) expectWarning(a *app, output string) {
	if o.isLockedOut(a) && !strings.Contains(output, mismatchWarning) {
		o.report(violation(errLockedOut, "there was no warning for %s", a.name))
	}
}
