package bench

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// BenchmarkStandby keeps a standby of Postgres under pgbench, for two sizes of the database. It compares the bytes of a
// round with the changed 4 KiB blocks, measures the daemons' peak memory, and fails over right after a power cut.
func BenchmarkStandby(b *testing.B) {
	for _, size := range []int64{database.BenchSize(b) / 10, database.BenchSize(b)} {
		b.Run(fmt.Sprint(size>>20, "MB"), func(b *testing.B) {
			c, e := fleet.Start(b, 2, 1), database.Postgres()
			target, source := c.Nodes[0], c.Nodes[1]
			c.Load(e.Image)
			target.MustMuster("node", "update", "--availability", "pause", target.Name)
			target.MustMuster("service", "create", "--name", "db", "--mount", "source=db,target="+e.Dir, e.Image.Name)
			target.MustMuster("node", "update", "--availability", "active", target.Name)
			db := e.In(b, target, "db")
			db.Init()
			db.FillPgbench(size)
			stop := db.Pgbench()

			sourcePeak, targetPeak := watchPeak(b, source), watchPeak(b, target)
			staging, before := filepath.Join(source.StateDir(), "volumes/.captures/db/backup/_data"), filepath.Join(b.TempDir(), "before")
			first := standbyRound(b, target, time.Hour, nil)
			if _, err := nodes.Output(b.Context(), "cp", "-a", staging, before); err != nil {
				b.Fatal(err)
			}
			second := standbyRound(b, target, time.Since(first.GetCapturedAt().AsTime())+30*time.Second, first)
			target.MustMuster("volume", "update", "--standby-interval", "1h", "db")
			stop()
			changed := changedBytes(b, before, staging)
			b.ReportMetric(float64(changed)/(1<<20), "changed-MB")
			b.ReportMetric(float64(second.GetReceivedBytes())/float64(changed), "sent/changed")
			b.ReportMetric(second.GetDuration().AsDuration().Seconds(), "round-s")
			b.ReportMetric(sourcePeak(), "source-peak-MB")
			b.ReportMetric(targetPeak(), "target-peak-MB")

			source.Kill()
			b.ReportMetric(timed(func() {
				target.MustMuster("volume", "failover", "--yes", "--detach", "db")
				c.AwaitRunning("db", 1, source)
			}).Seconds(), "failover-s")
			db.Check(0)
		})
	}
}

// standbyRound sets the interval of the standby on a manager, and waits for the round after last.
func standbyRound(b *testing.B, n *nodes.Node, interval time.Duration, last *clusterpb.StandbyRound) (round *clusterpb.StandbyRound) {
	b.Helper()
	n.MustMuster("volume", "update", "--standby", n.Name, "--standby-interval", interval.Round(time.Second).String(), "db")
	conn, err := grpc.NewClient("unix://"+n.Socket(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	nodes.Eventually(b, "a round", 10*time.Minute, func() error {
		r, err := controlpb.NewVolumeServiceClient(conn).GetVolume(b.Context(), &controlpb.GetVolumeRequest{Name: "db"})
		if round = r.GetVolume().GetStandby().GetRound(); err == nil && round.GetCaptureId() == last.GetCaptureId() {
			return fmt.Errorf("standby: %v", r.GetVolume().GetStandby())
		}
		return err
	})
	return round
}

// changedBytes returns the size of the 4 KiB blocks that differ between two trees. Absent data counts as zeros.
func changedBytes(b *testing.B, before, after string) (changed int) {
	b.Helper()
	err := fs.WalkDir(os.DirFS(after), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		old, _ := os.Open(filepath.Join(before, name)) // reading a nil file fails
		defer old.Close()
		now, err := os.Open(filepath.Join(after, name))
		if err != nil {
			return err
		}
		defer now.Close()
		for was, is := make([]byte, 4096), make([]byte, 4096); ; clear(was) {
			n, _ := io.ReadFull(now, is)
			if n == 0 {
				return nil
			}
			if _, _ = io.ReadFull(old, was); !bytes.Equal(was[:n], is[:n]) {
				changed += n
			}
		}
	})
	if err != nil {
		b.Fatal(err)
	}
	return changed
}
