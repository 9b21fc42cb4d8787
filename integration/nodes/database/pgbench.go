package database

import (
	"cmp"
	"context"
	"os"
	"strconv"
	"sync"

	"github.com/muster/muster/integration/nodes"
)

// bytesPerScale is the size of pgbench's tables and indexes per unit of its scale factor.
const bytesPerScale = 15 << 20

// BenchSize returns the size of a benchmark's database in bytes: MUSTER_BENCH_MB, or else 1 GiB.
func BenchSize(t nodes.T) int64 {
	t.Helper()
	mb, err := strconv.ParseUint(cmp.Or(os.Getenv("MUSTER_BENCH_MB"), "1024"), 10, 32)
	if err != nil {
		t.Fatalf("MUSTER_BENCH_MB: %v", err)
	}
	return int64(mb) << 20
}

// FillPgbench waits for a Postgres server, and creates pgbench's tables with about the given size in bytes.
func (db *DB) FillPgbench(size int64) {
	db.t.Helper()
	db.await()
	if _, err := db.exec(context.Background(), "", "pgbench", "-iq", "-s", strconv.FormatInt(max(1, size/bytesPerScale), 10)); err != nil {
		db.t.Fatalf("%v", err)
	}
	db.mustQuery("checkpoint;")
}

// Pgbench runs up to 200 transactions per second until stop is called. The test fails if pgbench exits before that.
func (db *DB) Pgbench() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if _, err := db.exec(ctx, "", "pgbench", "--no-vacuum", "--client=4", "--rate=200", "--time=86400"); ctx.Err() == nil {
			db.t.Errorf("pgbench has exited: %v", err)
		}
	})
	stop = func() {
		cancel()
		wg.Wait()
	}
	db.t.Cleanup(stop)
	return stop
}
