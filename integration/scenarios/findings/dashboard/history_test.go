package dashboard_test

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
)

// drawing is the data that a page passes to its script.
type drawing struct {
	Marks []struct {
		Shape, Label string
		Start, End   int64
	}
	Lines []struct{ Values []*float64 }
	Gaps  [][2]int64
}

// drawingOf returns the marks of a page, and the lines and gaps of one of its charts.
func drawingOf(t *testing.T, v *visitor.Visitor, path, chart string) (d drawing) {
	t.Helper()
	w := v.Expect("GET "+path, 200)
	parts := append(captures(w, `data-axis="([^"]*)"`), captures(w, `id="chart-`+chart+`"[^>]* data-chart="([^"]*)"`)...)
	if len(parts) != 2 {
		t.Fatalf("%s has no chart %s", path, chart)
	}
	for _, part := range parts {
		if err := json.Unmarshal([]byte(part), &d); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// marks counts the marks of a shape whose labels contain a text.
func (d drawing) marks(shape, text string) (n int) {
	for _, m := range d.Marks {
		if m.Shape == shape && strings.Contains(m.Label, text) {
			n++
		}
	}
	return n
}

func TestChartsShowSamplesDeploysFindingsAndGaps(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true, Workers: 1, KeepStats: true}, func(ctx context.Context, c *cluster.Cluster) {
		viewer, scoped := visitor.WithLink(c, session.Viewer), visitor.AsUser(c, "ci", "deployer,stack=shop")
		w1 := c.Nodes["w1"]
		cluster.SetUsage(c, "shop_web", cluster.Usage{Cores: 0.5, MemoryBytes: 64 << 20})
		runOnM1(ctx, c, "service create --name shop_web --label "+shopLabel+" --constraint node.hostname==w1 --limit-memory 128m --route shop.test,tls=off nginx:1",
			"service create --name billing --constraint node.hostname==m1 nginx:1")
		serve := func(minutes, status int) {
			for range minutes {
				c.Nodes["m1"].Requests.Add(c.Service("shop_web"), "shop.test", 60, status, 30*time.Millisecond)
				time.Sleep(time.Minute)
			}
		}
		serve(3, http.StatusOK)
		runOnM1(ctx, c, "service update --image nginx:2 shop_web")
		w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_MEMORY_PRESSURE, Text: "low <b>memory</b>"})
		serve(3, http.StatusOK)
		w1.Fault.Store(nil)
		serve(1, http.StatusOK)
		c.Crash(w1)
		serve(4, http.StatusOK)
		c.Restart(w1)
		serve(4, http.StatusBadGateway)

		for _, path := range []string{"/stacks/shop/stats", "/services/shop_web/stats", "/services/shop_web/stats?range=7d", "/nodes/w1/stats?range=24h"} {
			d := drawingOf(t, viewer, path, "CPU")
			if d.marks("change", "shop_web") < 2 || d.marks("change", "billing") > 0 || len(d.Gaps) == 0 {
				t.Errorf("%s: the marks are %+v, and the gaps %v", path, d.Marks, d.Gaps)
			}
		}
		for _, chart := range []string{"CPU", "Network"} { // these use the samples of tasks
			if d := drawingOf(t, viewer, "/services/shop_web/stats?range=15m", chart); len(d.Gaps) == 0 {
				t.Errorf("the last 15 minutes of %s have no gap", chart)
			}
		}
		cpu := drawingOf(t, viewer, "/services/shop_web/stats", "CPU").Lines[0].Values
		if recorded := cpu[slices.IndexFunc(cpu, func(v *float64) bool { return v != nil }):]; !slices.Contains(recorded, nil) {
			t.Error("the line continues through the outage")
		}
		if d := drawingOf(t, viewer, "/nodes/w1/stats", "Memory"); d.marks("warning", "low <b>memory</b>") != 1 {
			t.Errorf("the marks of the node are %+v", d.Marks)
		}
		viewer.Expect("GET /services/shop_web/stats", 200, `Requests 1\.00/s shop\.test/ Errors 100\.0% .* Latency \d+ms median`,
			`CPU 50\.0% shop_web Memory 64MiB shop_web 64MiB largest task 128MiB limit of a task`, "Samples are missing from node w1", "as tables")
		viewer.Expect("GET /routes/shop.test", 200, `shop\.test/ 1 ready Service shop_web`, `Errors 100\.0%`, "Deploys and findings", "!CPU|Tasks now")
		viewer.Expect("GET /routes/other.test", 404, "no route")
		viewer.Expect("GET /nodes/w1", 200, `Disk 107GB, of .* used 10\.7GB \(10%\)`)
		viewer.Expect("GET /nodes/w1/stats", 200, `Disk of \S+ 10\.7GB used 107GB size`)
		viewer.Expect("GET /stacks/shop/stats?since=2000-01-01T00:01&until=2000-01-01T00:03", 200, "Jan 01 00:01 to Jan 01 00:03 UTC", `Errors 0\.0%`)
		viewer.Expect("GET /stacks/shop/stats?since=1990-01-01T00:00", 200, `Dec 25 00:\d\d to Jan 01`)
		for _, query := range []string{"range=8d", "range=1s", "since=soon", "since=1m&until=1h", "until=9d"} {
			viewer.Expect("GET /stacks/shop/stats?"+query, 400)
		}
		viewer.Expect("GET /tasks/"+c.Serving("shop_web")[0].GetId()+"/stats?range=24h", 400, "last hour")

		viewer.Expect("GET /timeline", 200, "resolved node w1 .* warning node w1 .*low &lt;b&gt;memory.* deploy service billing root")
		viewer.Expect("GET /timeline?q=deploy+billing", 200, "billing", "!shop_web")
		expectMarkup(t, viewer, "/timeline?q=billing", `href="\?q=billing&range=24h"`)
		viewer.Expect("GET /nodes/w1/timeline", 200, "warning node w1")
		for _, path := range []string{"/stacks/shop/timeline", "/services/shop_web/timeline?range=1h"} {
			viewer.Expect("GET "+path, 200, "deploy service shop_web root.*nginx:2", "!billing")
		}
		for _, path := range []string{"/timeline", "/nodes/m1/timeline", "/nodes/m1/stats", "/nodes/m1/stats?range=7d", "/routes/shop.test"} {
			if page := scoped.Expect("GET "+path, 200).Body.String(); strings.Contains(page, "billing") {
				t.Errorf("%s shows another team's history", path)
			}
		}
	})
}
