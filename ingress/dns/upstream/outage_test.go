package upstream

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
)

func TestOutage(t *testing.T) {
	resolv := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(resolv, []byte("nameserver 192.0.2.1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var works, deniesAll atomic.Bool
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: func(network string, q *dns.Msg) []*dns.Msg {
		if !works.Load() || q.Question[0].Name == "broken.example." {
			return always(dns.RcodeServerFailure)(network, q)
		}
		if deniesAll.Load() || q.Question[0].Name == "missing.example." {
			return always(dns.RcodeNameError)(network, q)
		}
		return always(dns.RcodeSuccess)(network, q)
	}}}
	ctx := context.WithoutCancel(t.Context()) // the test's own context belongs to no bubble
	bubble(t, s, Config{Resolv: resolv}, func(fw *Forwarder) {
		// expect lets two minutes pass, with a lookup of the name at the given interval in seconds.
		expect := func(name string, interval int, want string) {
			t.Helper()
			for i := range 120 {
				if interval > 0 && i%interval == 0 {
					send(t, fw, Source{Client: "c"}, query(name, dns.TypeA))
				}
				fw.Outage(ctx)
				time.Sleep(time.Second)
			}
			if o := fw.Outage(ctx); fmt.Sprint(o.Text != "", o.Worked) != want {
				t.Errorf("%q every %d s: %+v, want %s", name, interval, o, want)
			}
		}
		expect("a.example.", 60, "false false")
		expect("db.", 1, "false false")
		expect("b.example.", 1, "true false")
		works.Store(true)
		expect("", 0, "false false")
		expect("broken.example.", 1, "false false")
		expect("missing.example.", 1, "false false")
		deniesAll.Store(true)
		expect("d.example.", 120, "true true")
		deniesAll.Store(false)
		expect("", 0, "false false")
		works.Store(false)
		expect("c.example.", 120, "true true")
		works.Store(true)
		expect("", 0, "false false")
	})
}
