package bench

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
)

const postgresCommand = "postgres -c"

// standbyPostgres starts Postgres on the source, with a complete standby on the target, which must be a manager.
func standbyPostgres(b *testing.B, c *fleet.Fleet, source, target *nodes.Node, fill func(*database.DB)) *database.DB {
	b.Helper()
	e := database.Postgres()
	c.Load(e.Image)
	target.MustMuster("network", "create", "back")
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *nodes.Node) bool { return n == source })
	for _, n := range others {
		target.MustMuster("node", "update", "--availability", "pause", n.Name)
	}
	target.MustMuster("service", "create", "--name", "db", "--network", "back", "--mount", "source=db,target="+e.Dir, e.Image.Name)
	for _, n := range others {
		target.MustMuster("node", "update", "--availability", "active", n.Name)
	}
	db := e.In(b, target, "db")
	fill(db)
	standbyRound(b, target, time.Hour, nil)
	return db
}

// setFailover changes the setting, and waits until the server's fence matches it.
func setFailover(b *testing.B, c *fleet.Fleet, source, by *nodes.Node, after string) {
	b.Helper()
	by.MustMuster("volume", "update", "--failover-after", after, "db")
	server := nodes.NamespaceOf(c.PIDs(postgresCommand)[source.Name][0])
	c.Eventually("the fence to follow the setting", fleet.Converge, func() error {
		if _, err := server.Output(b.Context(), "nft", "list", "table", "inet", "muster_fence"); (err != nil) != (after == "off") {
			return errors.New("it is unchanged")
		}
		return nil
	})
}

// BenchmarkAutomaticFailover measures the time from a power cut to the next acknowledged write, with the shortest setting.
func BenchmarkAutomaticFailover(b *testing.B) {
	for i, role := range []string{"leader", "follower"} {
		b.Run(role, func(b *testing.B) {
			c := fleet.Start(b, 3, 3)
			source, target := c.Nodes[i], c.Nodes[2]
			db := standbyPostgres(b, c, source, target, (*database.DB).Init)
			setFailover(b, c, source, target, "10s")
			time.Sleep(15 * time.Second) // the nodes report the fence, and the leader no longer expects a returning node
			source.Kill()
			b.ReportMetric(timed(func() {
				c.Eventually("a write", time.Minute, func() error {
					if len(c.PIDs(postgresCommand)[target.Name]) == 0 {
						return errors.New("no server")
					}
					_, err := db.Query("create table if not exists after_failover ();")
					return err
				})
			}).Seconds(), "next-write-s")
		})
	}
}

// BenchmarkFence alternates runs of pgbench with and without the fence. The client is in another task, because the fence
// exempts loopback. It only reads, which maximizes the share of packets.
func BenchmarkFence(b *testing.B) {
	c := fleet.Start(b, 2, 1)
	target, source := c.Nodes[0], c.Nodes[1]
	standbyPostgres(b, c, source, target, func(db *database.DB) { db.FillPgbench(0) })
	target.MustMuster("service", "create", "--name", "client", "--network", "back", "--constraint", "node.hostname=="+source.Name,
		database.Postgres().Image.Name, "sleep", "inf")
	rates, tps := make(map[string][]float64), regexp.MustCompile(`tps = ([0-9.]+)`)
	const runs = 7
	for range runs {
		for _, after := range []string{"10s", "off"} {
			setFailover(b, c, source, target, after)
			out := target.MustMuster("exec", "client", "pgbench", "--host=db", "--no-vacuum", "--select-only", "--client=2", "--time=5")
			match := tps.FindStringSubmatch(out)
			if match == nil {
				b.Fatalf("pgbench printed no rate:\n%s", out)
			}
			rate, err := strconv.ParseFloat(match[1], 64)
			if err != nil {
				b.Fatal(err)
			}
			rates[after] = append(rates[after], rate)
		}
	}
	with, without := slices.Sorted(slices.Values(rates["10s"]))[runs/2], slices.Sorted(slices.Values(rates["off"]))[runs/2]
	b.ReportMetric(with, "fenced-tps")
	b.ReportMetric(without, "unfenced-tps")
	b.ReportMetric(100*(1-with/without), "cost-%")
}
