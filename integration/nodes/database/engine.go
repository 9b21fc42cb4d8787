// Package database runs real databases on test nodes. It commits rows to them, and checks that a copy of their volume
// recovers with those rows.
package database

import (
	"io/fs"

	"github.com/muster/muster/integration/pack"
)

// Engine is a kind of database. Its image has the program "sql", which runs the statements on its input, prints each
// result immediately, and exits at the first error.
type Engine struct {
	Name  string
	Image pack.Image
	// Dir is where the container must mount its volume.
	Dir string
	// verify checks the tables and indexes, and prints intact if they are undamaged.
	verify, intact string
}

// Postgres returns PostgreSQL with page checksums. The image also has pgbench.
func Postgres() Engine {
	image := pack.Postgres("postgres:ledger")
	image.Config.Env = append(image.Config.Env, "PGHOST=/tmp", "POSTGRES_INITDB_ARGS=--data-checksums")
	image.Files = append(image.Files,
		program("sql", "/usr/lib/postgresql/*/bin/psql -qtA -v ON_ERROR_STOP=1"),
		program("pgbench", "/usr/lib/postgresql/*/bin/pgbench"))
	return Engine{
		Name: "postgres", Image: image, Dir: "/var/lib/postgresql/data",
		verify: "create extension if not exists amcheck; select bt_index_check('balances', true); select * from verify_heapam('accounts');",
	}
}

// MariaDB returns MariaDB with InnoDB. Its buffer pool is smaller than the tables, so it writes pages constantly, with
// direct I/O. Only nightly tests use it, because the image is large.
func MariaDB() Engine {
	image := pack.MariaDB("mariadb:ledger")
	image.Config.Cmd = append(image.Config.Cmd, "--innodb-buffer-pool-size=6M", "--innodb-log-file-size=8M", "--innodb-flush-method=O_DIRECT")
	image.Files = append(image.Files, program("sql", "mariadb --user=root --batch --skip-column-names --unbuffered test"))
	return Engine{
		Name: "mariadb", Image: image, Dir: "/var/lib/mysql",
		verify: "check table accounts, ledger extended;", intact: "test.accounts check status OK test.ledger check status OK",
	}
}

// SQLite returns SQLite in WAL mode, with memory-mapped I/O. Its container only sleeps, so every writer is an exec.
func SQLite() Engine {
	const settings = ".timeout 60000\n.output /dev/null\npragma journal_mode=wal;\npragma mmap_size=268435456;\n.output\n"
	image := pack.Busybox("sqlite:ledger")
	image.Packages = append(image.Packages, "sqlite3")
	image.Config.Cmd, image.Config.StopSignal = []string{"sleep", "inf"}, "SIGKILL"
	image.Files = append(image.Files,
		pack.File{Path: "/data", Mode: fs.ModeDir | 0o755},
		pack.File{Path: "/etc/sqliterc", Content: settings},
		program("sql", "sqlite3 -batch -bail -init /etc/sqliterc /data/db"))
	return Engine{Name: "sqlite", Image: image, Dir: "/data", verify: "pragma integrity_check;", intact: "ok"}
}

func program(name, command string) pack.File {
	return pack.File{Path: "/usr/local/bin/" + name, Mode: 0o755, Content: "#!/bin/sh\nexec " + command + ` "$@"` + "\n"}
}
