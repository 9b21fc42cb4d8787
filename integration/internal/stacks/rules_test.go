package stacks

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

const exampleReport = `stack shop is partly deployed:
  SERVICE        RUNS
  shop_api       1 of 2 new, 1 of 2 previous, failed
  shop_db        unchanged
  shop_migrate   new
  shop_proxy     unchanged
  shop_worker    previous (rolled back)
to undo the deploy, run "muster stack rollback --to 1 shop"
muster: service shop_api: the update is paused
`

func TestFalseReportsAreDetected(t *testing.T) {
	target := Row{Changes: Code}.release()
	running := containers{
		api: {target.version(api), firstRelease.version(api)}, worker: {firstRelease.version(worker)},
		db: {firstRelease.version(db)}, proxy: {firstRelease.version(proxy)},
	}
	events := history{{kind: completed, part: migrate, release: target}}
	check := func(text string) (report, error) {
		r, err := parseReport("shop", text)
		if err != nil {
			return r, err
		}
		return r, r.compare(running, events, target, []release{firstRelease})
	}
	if r, err := check(exampleReport); err != nil || !slices.Equal(r.undo, []string{"stack", "rollback", "--to", "1", "shop"}) {
		t.Fatalf("the true report has the command %q and the error %v", r.undo, err)
	}
	for _, edit := range [][2]string{
		{"is partly deployed", "failed"},
		{"  shop_proxy     unchanged\n", ""},
		{"to undo the deploy", "to continue"},
		{"1 of 2 new, 1 of 2 previous", "new"},
		{"1 of 2 previous", "2 of 2 previous"},
		{"previous (rolled back)", "unchanged"},
		{"previous (rolled back)", "new"},
		{"previous (rolled back)", "old"},
		{"migrate   new", "migrate   new, failed"},
	} {
		if _, err := check(strings.Replace(exampleReport, edit[0], edit[1], 1)); err == nil {
			t.Errorf("a report with %q instead of %q passes", edit[1], edit[0])
		}
	}
}

func TestMigrationRulesCanFail(t *testing.T) {
	v2 := release{code: 2}
	start := event{kind: started, part: migrate, hostname: "a", release: v2}
	success := event{kind: completed, part: migrate, hostname: "a", release: v2}
	failure := event{kind: failed, part: migrate, hostname: "a", release: v2}
	workerOn := func(schema int) event { return event{kind: started, part: worker, release: v2, schema: schema} }
	for name, c := range map[string]struct {
		events history
		want   error
	}{
		"in order":                           {history{start, success, workerOn(2)}, nil},
		"database down after the migration":  {history{start, success, workerOn(0)}, nil},
		"database down before the migration": {history{workerOn(0), start, success}, errOldSchema},
		"during the migration":               {history{start, workerOn(1), success}, errOldSchema},
		"after a failure":                    {history{start, failure, workerOn(1)}, errOldSchema},
		"no end":                             {history{start}, errMigrationStopped},
	} {
		if err := c.events.check(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
