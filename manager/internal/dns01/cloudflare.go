package dns01

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// cloudflareTTL is the shortest TTL that every plan allows.
const cloudflareTTL = time.Minute

// recordExists matches the error codes for a record that already exists, as the library formats them.
var recordExists = lazyregexp.New(`Code:(81057|81058)\b`)

var apiToken = lazyregexp.New(`^[\w.~+/-]+$`)

func parseToken(content []byte) (string, error) {
	token := strings.TrimSpace(string(textfile.Decode(content)))
	if !apiToken.MatchString(token) {
		return "", errors.New("it must contain a Cloudflare API token and nothing else")
	}
	return token, nil
}

// cloudflareAPI updates the zones of a Cloudflare account.
type cloudflareAPI struct {
	token  string
	client *http.Client
}

func (c cloudflareAPI) add(ctx context.Context, r *clusterpb.ChallengeRecord) error {
	p := &cloudflare.Provider{APIToken: c.token, HTTPClient: c.client}
	_, err := p.AppendRecords(ctx, r.GetZone(), libdnsRecords(r))
	if err != nil && recordExists().MatchString(err.Error()) {
		return nil
	}
	return c.explain(err)
}

func (c cloudflareAPI) remove(ctx context.Context, r *clusterpb.ChallengeRecord) error {
	client := &observedClient{Client: c.client}
	p := &cloudflare.Provider{APIToken: c.token, HTTPClient: client}
	if _, err := p.DeleteRecords(ctx, r.GetZone(), libdnsRecords(r)); err != nil {
		return c.explain(err)
	}
	return c.explain(client.failure)
}

// explain removes the token from an error, which may quote a response.
func (c cloudflareAPI) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("Cloudflare: %s; the token needs the permissions Zone:Read and DNS:Edit", strings.ReplaceAll(err.Error(), c.token, "TOKEN")) //nolint:staticcheck // a name
}

func libdnsRecords(r *clusterpb.ChallengeRecord) []libdns.Record {
	return []libdns.Record{libdns.TXT{Name: libdns.RelativeName(r.GetName(), r.GetZone()), TTL: cloudflareTTL, Text: r.GetValue()}}
}

// observedClient stores the last failure of a request. If the search for a TXT record fails, the library reports a
// successful deletion.
type observedClient struct {
	*http.Client

	failure error
}

// Do implements [cloudflare.HTTPClient].
func (c *observedClient) Do(r *http.Request) (*http.Response, error) {
	response, err := c.Client.Do(r) //nolint:gosec // the library requests only Cloudflare's API
	if err != nil {
		c.failure = err
	} else if response.StatusCode >= http.StatusBadRequest {
		c.failure = errors.New(response.Status)
	}
	return response, err
}
