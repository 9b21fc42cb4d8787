package access

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/repeat"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/jointoken"
)

// TestAttacks covers the attacks in ATTACKS.md that need no real node. Each is tried three
// times, and must be rejected each time and logged once.
func TestAttacks(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1, KeepLogs: true}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		m1, w1, attacker := c.Nodes["m1"], c.Nodes["w1"], c.Nodes["i1"]
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		connect := func(to *cluster.Node, as *mtls.Credentials) *grpc.ClientConn {
			conn, err := attacker.Connect(to, as)
			check(err)
			t.Cleanup(func() { _ = conn.Close() })
			return conn
		}
		attack := func(name string, on *cluster.Node, logged string, rejected func() bool) {
			t.Helper()
			time.Sleep(repeat.Every)
			on.Log.Take()
			for range 3 {
				if !rejected() {
					t.Errorf("%s: not rejected by %s", name, on.Name)
				}
			}
			time.Sleep(time.Millisecond) // the log line may follow the rejection
			if lines := on.Log.Take(); len(lines) != 1 || !regexp.MustCompile(logged).MatchString(lines[0]) {
				t.Errorf("%s: %s logged %q, want one line with %q", name, on.Name, lines, logged)
			}
		}
		join := func(r *capb.IssueNodeCertificateRequest) error {
			_, err := capb.NewCAServiceClient(connect(m1, nil)).IssueNodeCertificate(ctx, r)
			return err
		}
		token, err := jointoken.Parse(c.Tokens.Worker)
		check(err)
		_, csr, err := mtls.NewRequest()
		check(err)
		stolen := identityOf(c, w1)

		attack("forged token", m1, `call refused.*addr=192.0.2.3.*secret is not valid`, func() bool {
			return errdefs.IsPermissionDenied(join(&capb.IssueNodeCertificateRequest{CsrPem: csr, Token: jointoken.NewSecret()}))
		})

		for _, n := range []*cluster.Node{m1, w1} {
			conn := connect(n, stolen)
			attack("stolen worker certificate", n, `call refused.*not for worker `+w1.ID, func() bool {
				var open []string
				scenario.ForEachMethod(func(name string, rule call.Rule) {
					if rule.Callers&call.Worker != 0 || !errdefs.IsPermissionDenied(scenario.Invoke(ctx, conn, name)) {
						open = append(open, path.Base(name))
					}
				})
				slices.Sort(open)
				diff := cmp.Diff(openToWorkers, open)
				if diff != "" {
					t.Logf("methods open to a worker (-want +got):\n%s", diff)
				}
				return diff == ""
			})
		}

		der, err := x509.CreateCertificateRequest(rand.Reader, new(x509.CertificateRequest), stolen.Certificate.PrivateKey)
		check(err)
		recorded := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}) // the CSR that w1 sent to join
		attack("replayed join", m1, `call refused.*join request was used before`, func() bool {
			return errdefs.IsPermissionDenied(join(&capb.IssueNodeCertificateRequest{CsrPem: recorded, Token: token.Secret}))
		})
		proof, err := stolen.ProveFormer(recorded)
		check(err)
		attack("replayed proof", m1, `call refused.*previous certificate is not valid for this cluster`, func() bool {
			return errdefs.IsPermissionDenied(join(&capb.IssueNodeCertificateRequest{CsrPem: csr, Token: token.Secret, Former: proof}))
		})

		attack("plain text", m1, `connection refused.*does not look like a TLS handshake`, func() bool {
			conn, err := attacker.Dial(ctx, m1)
			check(err)
			defer conn.Close()
			_, err = io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
			check(err)
			resp, _ := io.ReadAll(conn)
			return len(resp) == 0
		})

		attack("oversized message", m1, `call refused.*larger than max`, func() bool {
			return errdefs.IsResourceExhausted(join(&capb.IssueNodeCertificateRequest{CsrPem: make([]byte, 32<<10)}))
		})

		// The attacker has a manager certificate from the old root, and an open connection.
		const getRoot = "/ca.v1.CAService/GetRootCA"
		old := identityOf(c, m1)
		open := map[*cluster.Node]*grpc.ClientConn{m1: connect(m1, old), w1: connect(w1, old)}
		for _, conn := range open {
			if err := scenario.Invoke(ctx, conn, getRoot); err != nil && !errdefs.IsNotImplemented(err) {
				t.Fatal(err)
			}
		}
		raft, err := listen.DialRaft(ctx, m1.ID, "", func(context.Context, string) (net.Conn, error) { return attacker.Dial(ctx, m1) },
			func() *mtls.Credentials { return old })
		check(err)
		defer raft.Close()
		scenario.SwarmOn(ctx, c, m1, "ca", "--rotate")
		check(raft.SetReadDeadline(time.Now().Add(3 * time.Second)))
		if _, err := raft.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("a raft connection authenticated by the old root is still open")
		}
		for n, conn := range open {
			attack("old certificate, open connection", n, `call refused.*root that the cluster has replaced`, func() bool {
				return errdefs.IsPermissionDenied(scenario.Invoke(ctx, conn, getRoot))
			})
			attack("old certificate", n, `connection refused.*is not valid for cluster`, func() bool {
				again := connect(n, old)
				defer again.Close()
				err := scenario.Invoke(ctx, again, getRoot)
				return err != nil && !errdefs.IsNotImplemented(err)
			})
		}
	})
}

// openToWorkers lists the methods that a worker's certificate may call. Before adding a method, consider how an
// attacker with a stolen certificate could abuse it, and document the risk in docs/concepts/security.md.
var openToWorkers = []string{
	"DeleteEndpoint", "DialBack", "Drain", "ExtendLease", "FetchBlob", "FetchFile", "FetchStandby", "FetchVolume", "FindImageUsers", "FindNetwork", "FindVolumeData",
	"GetRootCA", "GetStandbyGroup", "Introduce",
	"IssueNodeCertificate", "IssueToken", "Leave", "ListServedRoutes", "ListSilences",
	"OfferWaiver", "Ping", "PublishLogs", "PutEndpoint", "RenewLeaderLease", "RenewStandbyLease",
	"ReportEvents", "Session", "WaiveLease", "WakeServices", "WatchEvents",
}
