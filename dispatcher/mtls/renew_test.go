package mtls_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	capb "github.com/muster/muster/proto/ca/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// issuer responds to renewals with 90-day certificates of its configured role, or with its error.
// It records the time of each request.
type issuer struct {
	ca  *mtlstest.CA
	log bytes.Buffer // the renewer's log; read after synctest.Wait

	mu           sync.Mutex
	node         string
	role         clusterpb.NodeRole
	err          error
	requestTimes []time.Time
}

// set changes future responses.
func (i *issuer) set(f func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	f()
}

// times returns the times of the requests so far.
func (i *issuer) times() []time.Time {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Clone(i.requestTimes)
}

func (i *issuer) issue(_ context.Context, csrPEM []byte) (*capb.IssueNodeCertificateResponse, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.requestTimes = append(i.requestTimes, time.Now())
	if i.err != nil {
		return nil, i.err
	}
	block, _ := pem.Decode(csrPEM)
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	return &capb.IssueNodeCertificateResponse{
		CertificatePem: i.ca.Sign(csr.PublicKey, i.node, i.role, time.Now().Add(lifetime)),
		RootPem:        i.ca.RootPEM, NodeId: i.node, ClusterId: i.ca.ClusterID, Role: i.role,
	}, nil
}

const lifetime = 90 * 24 * time.Hour

// renewerFixture is a renewer of a worker n1 that runs on a fake clock.
type renewerFixture struct {
	t       *testing.T
	holder  *mtls.Holder
	issuer  *issuer
	renewer *mtls.Renewer
	soon    chan<- struct{}
}

// withRenewer calls f while a renewer runs.
func withRenewer(t *testing.T, f func(g *renewerFixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ca := mtlstest.New(t, "c1")
		h := mtlstest.Holding(ca.IssueUntil("n1", mtlstest.Worker, time.Now().Add(lifetime)))
		i := &issuer{ca: ca, node: "n1", role: mtlstest.Worker}
		soon := make(chan struct{}, 1)
		r := &mtls.Renewer{Holder: h, Request: i.issue, Soon: soon, Save: func(*mtls.Credentials) error { return nil }}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- r.Run(ctx, slog.New(slog.NewTextHandler(&i.log, nil))) }()
		synctest.Wait()
		f(&renewerFixture{t: t, holder: h, issuer: i, renewer: r, soon: soon})
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run = %v", err)
		}
	})
}

func TestRenewsInTime(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		start := time.Now()
		time.Sleep(lifetime/2 - time.Minute)
		synctest.Wait()
		if times := g.issuer.times(); len(times) != 0 {
			g.t.Errorf("renewed after %v", times[0].Sub(start))
		}
		for range 10 {
			left := time.Until(g.holder.Current().NotAfter())
			time.Sleep(lifetime)
			synctest.Wait()
			if left < lifetime/10 {
				g.t.Errorf("only %v of validity remained, want at least a tenth of the lifetime", left)
			}
		}
		if err := g.holder.Current().Check(time.Now()); err != nil {
			g.t.Error(err)
		}
		// Renewal happens at 50 to 80 % of a lifetime, so 10.5 lifetimes take 13 to 21 renewals.
		if n := len(g.issuer.times()); n < 12 || n > 21 {
			g.t.Errorf("renewed %d times in 10.5 lifetimes, want 12 to 21", n)
		}
	})
}

func TestRetriesWithBackOff(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		old := g.holder.Current()
		g.issuer.set(func() { g.issuer.err = errors.New("no manager") })
		g.soon <- struct{}{}
		time.Sleep(8 * time.Hour)
		synctest.Wait()
		times := g.issuer.times()
		for n, want := range []time.Duration{5 * time.Second, 10 * time.Second, 20 * time.Second, 40 * time.Second} {
			if got := times[n+1].Sub(times[n]); got != want {
				g.t.Errorf("retry %d after %v, want %v", n+1, got, want)
			}
		}
		last := len(times) - 1
		if got := times[last].Sub(times[last-1]); got != time.Hour {
			g.t.Errorf("last retry after %v, want an hour", got)
		}
		if g.holder.Current() != old {
			g.t.Error("a failed renewal changed the credentials")
		}
		g.issuer.set(func() { g.issuer.err = nil })
		time.Sleep(time.Hour)
		synctest.Wait()
		if g.holder.Current() == old {
			g.t.Error("the certificate was not renewed after a manager responded")
		}
	})
}

// TestRenewsAtTheLastMoment covers managers that return just before expiry, after weeks of
// downtime.
func TestRenewsAtTheLastMoment(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		old := g.holder.Current()
		g.issuer.set(func() { g.issuer.err = errors.New("no manager") })
		time.Sleep(lifetime - 15*time.Second)
		g.issuer.set(func() { g.issuer.err = nil })
		time.Sleep(14 * time.Second)
		if g.holder.Current() == old {
			g.t.Error("the certificate was not renewed although a manager was reachable before expiry")
		}
	})
}

// TestExpiredManagerKeepsTrying covers a manager whose external CA starts a day later.
func TestExpiredManagerKeepsTrying(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		g.issuer.set(func() { g.issuer.role, g.issuer.err = mtlstest.Manager, errors.New("no external CA") })
		g.holder.Set(g.issuer.ca.IssueUntil("n1", mtlstest.Manager, time.Now().Add(time.Minute)))
		time.Sleep(24 * time.Hour)
		g.issuer.set(func() { g.issuer.err = nil })
		time.Sleep(31 * time.Second)
		if err := g.holder.Current().Check(time.Now()); err != nil {
			g.t.Error(err)
		}
	})
}

func TestRenewsWhenTheRoleChanges(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		var reported []clusterpb.NodeRole
		g.renewer.RoleChanged = func(role clusterpb.NodeRole) { reported = append(reported, role) }
		for _, role := range []clusterpb.NodeRole{mtlstest.Worker, mtlstest.Manager, mtlstest.Manager, mtlstest.Worker} {
			g.issuer.set(func() { g.issuer.role = role })
			g.soon <- struct{}{}
			synctest.Wait()
			if got := g.holder.Current().Identity.Role; got != role {
				g.t.Errorf("role %v, want %v", got, role)
			}
		}
		if len(reported) != 2 || reported[0] != mtlstest.Manager || reported[1] != mtlstest.Worker {
			g.t.Errorf("role notifications = %v, want manager, then worker", reported)
		}
	})
}

func TestRejectsCertificateForAnotherNode(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		old := g.holder.Current()
		g.issuer.set(func() { g.issuer.node = "n2" })
		g.soon <- struct{}{}
		synctest.Wait()
		if times := g.issuer.times(); len(times) != 1 || g.holder.Current() != old {
			g.t.Errorf("after %d requests node n1 has identity %+v, want one request and unchanged credentials", len(times), g.holder.Current().Identity)
		}
	})
}

// TestUnsavedCredentialsAreNotUsed checks that unsaved credentials are not used. Otherwise a restart could return the
// node to its previous role.
func TestUnsavedCredentialsAreNotUsed(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		old := g.holder.Current()
		g.renewer.Save = func(*mtls.Credentials) error { return fmt.Errorf("disk full") }
		g.soon <- struct{}{}
		synctest.Wait()
		if g.holder.Current() != old {
			g.t.Error("credentials that were not saved are in use")
		}
	})
}

// TestExpiryIsExplained checks that the node keeps retrying and logs the remedy.
func TestExpiryIsExplained(t *testing.T) {
	withRenewer(t, func(g *renewerFixture) {
		g.issuer.set(func() { g.issuer.err = errors.New("no manager") })
		time.Sleep(lifetime + 2*time.Hour)
		synctest.Wait()
		for _, want := range []string{"level=WARN", "level=ERROR", "certificate of node n1 expired on", "muster swarm join"} {
			if !strings.Contains(g.issuer.log.String(), want) {
				g.t.Errorf("the log does not contain %q", want)
			}
		}
	})
}
