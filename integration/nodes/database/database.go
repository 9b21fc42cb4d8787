package database

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes"
)

const (
	// timeout limits a query, and the wait for a server or a commit.
	timeout = 3 * time.Minute

	accounts = 200 * 200
	// Transaction N adds row N to the ledger, and the amount N to an account.
	schema = `create table ledger (id bigint primary key);
create table accounts (id int primary key, balance bigint, filler text);
insert into accounts with recursive n(i) as (select 0 union all select i+1 from n where i < 199) select 200*a.i+b.i, 0, '%0200d' from n a, n b;
create index balances on accounts (balance);`
	transaction = "begin; insert into ledger values (%d); update accounts set balance = balance+%[1]d where id = %d; commit; select %[1]d;\n"
)

// DB is a database in a container.
type DB struct {
	engine Engine
	t      nodes.T
	node   *nodes.Node
	target string
}

// In returns the database in a target of "muster exec" on the node, such as a service or a standalone container.
func (e Engine) In(t nodes.T, node *nodes.Node, target string) *DB { return &DB{e, t, node, target} }

// Query runs statements, and returns the words of their output, separated by spaces.
func (db *DB) Query(sql string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return db.exec(ctx, sql+"\n", "sql")
}

func (db *DB) exec(ctx context.Context, input string, argv ...string) (string, error) {
	cmd := db.node.MusterCommand(ctx, append([]string{"exec", "-i", db.target}, argv...)...)
	cmd.Stdin = strings.NewReader(input)
	result, err := db.node.Run(cmd)
	if err == nil && !cmd.ProcessState.Success() {
		err = fmt.Errorf("%s in %s: %v: %s", argv[0], db.target, cmd.ProcessState, result.Stderr)
	}
	return strings.Join(strings.Fields(result.Stdout), " "), err
}

func (db *DB) mustQuery(sql string) string {
	db.t.Helper()
	out, err := db.Query(sql)
	if err != nil {
		db.t.Fatalf("%.100s: %v", sql, err)
	}
	return out
}

func (db *DB) number(sql string) int {
	db.t.Helper()
	n, err := strconv.Atoi(db.mustQuery(sql))
	if err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
	return n
}

func (db *DB) await() {
	db.t.Helper()
	nodes.Eventually(db.t, db.target+" to accept queries", timeout, func() error {
		_, err := db.Query("select 1;")
		return err
	})
}

// Init waits for a new server, and creates the tables.
func (db *DB) Init() {
	db.t.Helper()
	db.await()
	db.mustQuery(fmt.Sprintf(schema, 0))
}

// Check waits for the server. It ends the test unless the database is undamaged, has transactions 1 to committed, and
// has no part of an incomplete transaction.
func (db *DB) Check(committed int) {
	db.t.Helper()
	db.await()
	if out := db.mustQuery(db.engine.verify); out != db.engine.intact {
		db.t.Fatalf("%s is damaged: %s", db.target, out)
	}
	if rows := db.number(fmt.Sprintf("select count(*) from ledger where id <= %d;", committed)); rows != committed {
		db.t.Fatalf("%s has %d of %d committed rows", db.target, rows, committed)
	}
	if excess := db.number("select (select sum(balance) from accounts) - (select coalesce(sum(id), 0) from ledger);"); excess != 0 {
		db.t.Fatalf("the balances in %s differ from the ledger by %d", db.target, excess)
	}
}
