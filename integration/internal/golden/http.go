package golden

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// goldenPage is a successful HTTP response.
type goldenPage struct {
	URL, Body string
	// Certificate is the SHA-256 fingerprint of the server's certificate.
	Certificate string `json:",omitempty"`
}

// goldenClient sends all requests to one node, and follows no redirects. It does not verify certificates, because the
// node's clock is in the past.
func goldenClient(c *fleet.Fleet, n *nodes.Node) *http.Client {
	return &http.Client{
		Timeout:       10 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext: fleet.RoundRobin(&c.Clients[0].Namespace, n), DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		},
	}
}

// fetchPage requests a URL from a node.
func fetchPage(ctx context.Context, c *fleet.Fleet, n *nodes.Node, url string, header http.Header) (goldenPage, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return goldenPage{}, err
	}
	request.Header = header
	response, err := goldenClient(c, n).Do(request)
	if err != nil {
		return goldenPage{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return goldenPage{}, fmt.Errorf("%s: %s", response.Status, body)
	}
	page := goldenPage{URL: url, Body: string(body)}
	if response.TLS != nil {
		page.Certificate = fmt.Sprintf("%x", sha256.Sum256(response.TLS.PeerCertificates[0].Raw))
	}
	return page, err
}

// awaitPage returns the manager's first response that has the expected body.
func awaitPage(t *testing.T, c *fleet.Fleet, want goldenPage) (got goldenPage) {
	t.Helper()
	c.Eventually(want.URL+" to respond with "+want.Body, fleet.Converge, func() (err error) {
		got, err = fetchPage(t.Context(), c, c.Nodes[0], want.URL, http.Header{})
		if err == nil && got.Body != want.Body {
			return fmt.Errorf("the response is %q", got.Body)
		}
		return err
	})
	return got
}

// checkPages fails the test unless each page is served with its stored certificate.
func checkPages(t *testing.T, c *fleet.Fleet, pages []goldenPage) {
	t.Helper()
	for _, want := range pages {
		if got := awaitPage(t, c, want); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// kubernetesReader returns a function that reads a path of a manager's Kubernetes API as an admin.
func kubernetesReader(t *testing.T, c *fleet.Fleet, manager *nodes.Node) func(path string) string {
	t.Helper()
	header := http.Header{"Authorization": {"Bearer " + strings.TrimSpace(manager.MustMuster("token", "create", "kube-admin"))}}
	return func(path string) string {
		var page goldenPage
		c.Eventually("the Kubernetes API to serve "+path, fleet.Converge, func() (err error) {
			page, err = fetchPage(t.Context(), c, manager, "https://"+manager.Addr.String()+":6443"+path, header)
			return err
		})
		return page.Body
	}
}

// replayKubernetes is [replay] for Kubernetes objects.
func replayKubernetes(t *testing.T, c *fleet.Fleet, manager *nodes.Node, queries []goldenQuery) {
	t.Helper()
	if len(queries) == 0 {
		return // the release has no Kubernetes API
	}
	get := kubernetesReader(t, c, manager)
	for _, q := range queries {
		if err := contains(parseOutput(get(q.Args[0])), q.Output, []string{"status", "resourceVersion"}); err != nil {
			t.Errorf("%s on %s: %v", q.Args[0], manager.Name, err)
		}
	}
}
