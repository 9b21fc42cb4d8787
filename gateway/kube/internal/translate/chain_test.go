package translate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/proto/spec"
)

// TestChainWithDamagedSurplusIsServed covers Secrets that release eb4b120e served, and stored with the damage.
func TestChainWithDamagedSurplusIsServed(t *testing.T) {
	const end, cause = `-----END CERTIFICATE-----\n`, "certificate 2 of the chain is damaged"
	for _, surplus := range []string{`MIIB\n`, `!IIB\n` + end, `MIIB` + end} {
		c := newCluster(t)
		damaged := func() string {
			return strings.Replace(tlsSecret(t), end, end+`-----BEGIN CERTIFICATE-----\n`+surplus, 1)
		}
		stored := damaged()
		c.put(stored)
		c.apply(kinds.Services, "")
		c.apply(kinds.Ingresses, "tls: [{secretName: cert}]")
		c.apply(kinds.Services, "")
		r := c.last.Request
		if !strings.HasSuffix(routes(r), "tls=shop_cert") || len(r.GetObjects().GetFiles()) != 1 {
			t.Fatalf("%s: the Service writes the routes %s and %d secrets", surplus, routes(r), len(r.GetObjects().GetFiles()))
		}
		_, err := spec.ParseKeyPair(r.GetObjects().GetFiles()[0].GetContent())
		kubetest.Must(t, err)
		c.put(stored)
		kubetest.Equal(t, "the same content has a warning", strings.Contains(fmt.Sprint(c.last.Warnings), cause), true)
		kubetest.Equal(t, "new content is rejected", strings.Contains(fmt.Sprint(c.try(damaged())), cause), true)
	}
}
