package data

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/database"
)

// TestRestoreIsUndone restores a backup over a database that is committing rows, cuts the power, and runs the printed undo.
func TestRestoreIsUndone(t *testing.T) {
	t.Parallel()
	e := database.Postgres()
	b := startBackupTester(t, e.Image)
	b.MustMuster("service", "create", "-d", "--name", "db", "--mount", "source=db,target="+e.Dir, e.Image.Name)
	db := e.In(t, b.Node, "db")
	db.Init()
	writer := db.Write()
	saved := writer.Committed()
	b.MustMuster("volume", "backups", "create", "--name", "v1", "db")
	writer.Committed()
	replace := func(args ...string) (undo []string) {
		t.Helper()
		r := b.Muster(args...)
		printed := regexp.MustCompile(`bring it back.*\n  muster (.*)`).FindStringSubmatch(r.Stderr)
		if r.Exit != 0 || printed == nil {
			t.Fatalf("%v: %+v, want an undo", args, r)
		}
		return append(strings.Fields(printed[1]), "--yes")
	}
	expectRestored := func(last int) {
		t.Helper()
		db.Check(saved)
		if found, err := db.Query(fmt.Sprintf("select count(*) from ledger where id = %d;", last)); found != "0" {
			t.Fatalf("the restored database has row %d: %s, %v", last, found, err)
		}
	}

	b.expect(0, "No volume of db is lost", "backup", "restore", "--lost", "--yes", "db")
	undo := replace("backup", "restore", "--yes", "db", "v1")
	last := writer.Stop()
	b.Kill()
	b.Start()
	expectRestored(last)
	redo := replace(undo...)
	db.Check(last)
	undo = replace(redo...)
	expectRestored(last)
	replace(undo...)
	db.Check(last)
	t.Logf("the backup has at least %d rows, and the undo all %d", saved, last)
}
