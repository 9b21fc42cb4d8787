package metrics

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/metric"
	statspb "github.com/muster/muster/proto/stats/v1"
)

const token = "0123456789abcdef"

func write(t testing.TB, content string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// endpoint is the metrics server of a worker.
type endpoint struct {
	*Server
	cluster *mtlstest.CA
}

func start(t testing.TB, cfg Config, tasks func() []*statspb.TaskStats) endpoint {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg.Addr = l.Addr().String()
	e := endpoint{New(cfg, slog.New(slog.DiscardHandler)), mtlstest.New(t, "cluster")}
	e.member.Store(&Member{
		Credentials: mtlstest.Holding(e.cluster.Issue("n1", mtlstest.Worker)).Current,
		Figures:     func() Figures { return Figures{Tasks: tasks()} },
	})
	ctx, done := t.Context(), make(chan error)
	go func() { done <- e.serve(ctx, l) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return e
}

// scrape sends a request as Prometheus does, with a client certificate if issuer is not nil.
func (e endpoint) scrape(bearer string, issuer *mtlstest.CA) (string, error) {
	c := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "muster-node"}
	c.RootCAs.AppendCertsFromPEM(e.cluster.RootPEM)
	if issuer != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &issuer.Issue("client", mtlstest.Worker).Certificate, nil
		}
	}
	req, err := http.NewRequest(http.MethodGet, "https://"+e.cfg.Addr+"/metrics", nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+bearer)
	req.Header.Set("Accept", "application/openmetrics-text;version=1.0.0")
	resp, err := (&http.Transport{TLSClientConfig: c}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

func TestScrapeAuthentication(t *testing.T) {
	monitoring, none := mtlstest.New(t, "monitoring"), func() []*statspb.TaskStats { return nil }
	cfg := Config{TokenFile: write(t, token+"\n"), ClientCA: write(t, string(monitoring.RootPEM))}
	both, byToken, byCertificate := start(t, cfg, none), start(t, Config{TokenFile: cfg.TokenFile}, none), start(t, Config{ClientCA: cfg.ClientCA}, none)
	check := func(desc string, e endpoint, bearer string, issuer *mtlstest.CA, want bool) {
		t.Helper()
		if body, err := e.scrape(bearer, issuer); (err == nil) != want || strings.Contains(body, "muster_node_info") != want {
			t.Errorf("%s: want admitted %v; error %v", desc, want, err)
		}
	}
	check("the token", both, token, nil, true)
	check("a certificate", both, "", monitoring, true)
	check("nothing", both, "", nil, false)
	check("part of the token", both, token[:15], nil, false)
	check("a node's certificate", both, "", both.cluster, false)
	check("a certificate with token-only authentication", byToken, "", monitoring, false)
	check("an empty token with certificate-only authentication", byCertificate, "", nil, false)

	if err := os.Rename(write(t, "new-"+token), cfg.TokenFile); err != nil {
		t.Fatal(err)
	}
	check("the old token", both, token, nil, false)
	check("the new token", both, "new-"+token, nil, true)
	byToken.member.Store(nil)
	check("in no cluster", byToken, "new-"+token, nil, false)

	for _, path := range []string{cfg.TokenFile, cfg.ClientCA} {
		if err := os.Truncate(path, 0); err != nil {
			t.Fatal(err)
		}
	}
	check("an emptied token file", both, "", nil, false)
	check("an emptied CA file", both, "", monitoring, false)
}

func TestValidate(t *testing.T) {
	good := write(t, token)
	for cfg, want := range map[Config]string{
		{}:                                    "",
		{Addr: "[::1]:9323", TokenFile: good}: "",
		{Addr: ":9323"}:                       "requires --metrics-token-file or --metrics-client-ca",
		{TokenFile: good}:                     "require --metrics-addr",
		{Addr: "9323", TokenFile: good}:       `"9323": use IP:PORT`,
		{Addr: ":70000", TokenFile: good}:     "use IP:PORT",
		{Addr: "host:1", TokenFile: good}:     "use IP:PORT",
		{Addr: ":1", TokenFile: good + "x"}:   "no such file",
		{Addr: ":1", ClientCA: good}:          "PEM",

		{Addr: ":1", TokenFile: write(t, "short")}:        "at least 16",
		{Addr: ":1", TokenFile: write(t, token+"\nmore")}: "one token",
	} {
		if err := cfg.Validate(); errdefs.IsInvalidArgument(err) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v, want %q", cfg, err, want)
		}
	}
}

func TestTaskMetrics(t *testing.T) {
	tasks := []*statspb.TaskStats{{
		TaskId: "t", ServiceName: "web", Slot: 2, NodeName: "w1", LimitNanoCpus: 5e8, LimitMemoryBytes: 12,
		Samples: []*statspb.Sample{{}, {
			CpuNanos: 1e9, CpuPeriods: 2, ThrottledPeriods: 3, ThrottledNanos: 4e9, MemoryBytes: 5, OomKills: 6, Pids: 7,
			ReadBytes: 8, WrittenBytes: 9, ReceivedBytes: 10, SentBytes: 11,
		}},
	}}
	for i := range metric.MaxObjects + 2 {
		tasks = append(tasks, &statspb.TaskStats{TaskId: fmt.Sprint(i)})
	}
	body, err := start(t, Config{TokenFile: write(t, token)}, func() []*statspb.TaskStats { return tasks }).scrape(token, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]float64{
		"cpu_usage_seconds_total": 1, "cpu_cfs_periods_total": 2, "cpu_cfs_throttled_periods_total": 3, "cpu_cfs_throttled_seconds_total": 4,
		"memory_working_set_bytes": 5, "oom_kills_total": 6, "pids": 7, "fs_reads_bytes_total": 8, "fs_writes_bytes_total": 9,
		"network_receive_bytes_total": 10, "network_transmit_bytes_total": 11, "memory_limit_bytes": 12, "cpu_limit_cores": 0.5,
	} {
		if line := fmt.Sprintf(`muster_task_%s{node="w1",service="web",slot="2",task_id="t"} %.1f`+"\n", name, value); !strings.Contains(body, line) {
			t.Errorf("no %s", line)
		}
	}
	for text, want := range map[string]int{"\nmuster_task_": 13 + 8*(metric.MaxObjects-1), `muster_metrics_omitted{kind="task"} 3.0`: 1, "# EOF\n": 1} {
		if got := strings.Count(body, text); got != want {
			t.Errorf("%q %d times, want %d", text, got, want)
		}
	}
}

func TestAlertRules(t *testing.T) {
	needs.Programs(t, "promtool")
	if out, err := exec.Command("promtool", "test", "rules", "testdata/alerts.yml").CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
