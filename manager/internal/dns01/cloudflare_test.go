package dns01

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// fakeCloudflare implements the calls of Cloudflare's API v4 that list zones, and that list, create and delete records.
type fakeCloudflare struct {
	records    []cloudflareRecord
	searchDown bool
	// existsCode is the error code for a duplicate record.
	existsCode int
}

type cloudflareRecord struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
	TTL     int    `json:"ttl"`
}

func (f *fakeCloudflare) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if result, status, code := f.serve(r); status == http.StatusOK {
		fmt.Fprintf(w, `{"success":true,"errors":[],"messages":[],"result":%s}`, result)
	} else {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"success":false,"errors":[{"code":%d,"message":%q}],"messages":[],"result":null}`, code, result)
	}
	return w.Result(), nil
}

func (f *fakeCloudflare) serve(r *http.Request) (result []byte, status, code int) {
	const records = "api.cloudflare.com/client/v4/zones/z1/dns_records"
	q := r.URL.Query()
	switch call := r.Method + " " + r.URL.Host + r.URL.Path; {
	case r.Header.Get("Authorization") != "Bearer good-token":
		return []byte("Invalid access token " + r.Header.Get("Authorization")), http.StatusForbidden, 9109
	case call == "GET api.cloudflare.com/client/v4/zones" && q.Get("name") == "example.org":
		result = []byte(`[{"id":"z1","name":"example.org"}]`)
	case call == "GET api.cloudflare.com/client/v4/zones":
		result = []byte(`[]`)
	case call == "GET "+records && f.searchDown:
		return []byte("Please wait and consider throttling your request speed"), http.StatusTooManyRequests, 971
	case call == "GET "+records:
		result, _ = json.Marshal(slices.DeleteFunc(slices.Clone(f.records), func(record cloudflareRecord) bool {
			return record.Type != q.Get("type") || record.Name != q.Get("name") || !strings.Contains(record.Content, q.Get("content.contains"))
		}))
	case call == "POST "+records:
		var record cloudflareRecord
		if err := json.NewDecoder(r.Body).Decode(&record); err != nil || record.TTL != 1 && record.TTL < 60 {
			return []byte("DNS Validation Error"), http.StatusBadRequest, 1004
		}
		record.ID, record.Name = strings.Trim(record.Content, `"`), strings.TrimSuffix(record.Name, ".example.org")+".example.org"
		if slices.Contains(f.records, record) {
			return []byte("An identical record already exists."), http.StatusBadRequest, f.existsCode
		}
		f.records = append(f.records, record)
		result, _ = json.Marshal(record)
	case strings.HasPrefix(call, "DELETE "+records+"/"):
		id := strings.TrimPrefix(call, "DELETE "+records+"/")
		f.records = slices.DeleteFunc(f.records, func(record cloudflareRecord) bool { return record.ID == id })
		result = fmt.Appendf(nil, `{"id":%q}`, id)
	default:
		return []byte("No route for that URI"), http.StatusNotFound, 7000
	}
	return result, http.StatusOK, 0
}

func TestCloudflare(t *testing.T) {
	api, token, ctx := &fakeCloudflare{existsCode: 81058}, "\ufeffgood-token\r\n", t.Context()
	c := &Client{
		Settings:   &clusterpb.ACMEDNS{Provider: clusterpb.ACMEDNS_PROVIDER_CLOUDFLARE, Secret: "token"},
		Credential: func() ([]byte, error) { return []byte(token), nil }, HTTP: &http.Client{Transport: api},
	}
	err := errors.Join(c.Add(ctx, challenge("a")), c.Add(ctx, challenge("ab")), c.Add(ctx, challenge("ab")), c.Remove(ctx, challenge("a")), c.Remove(ctx, challenge("a")))
	if want := []cloudflareRecord{{"ab", "TXT", "_acme-challenge.example.org", `"ab"`, 60}}; err != nil || !slices.Equal(api.records, want) {
		t.Errorf("the records are %v: %v", api.records, err)
	}
	api.existsCode = 81057
	if err := c.Add(ctx, challenge("ab")); err != nil {
		t.Errorf("with the other code for a duplicate: %v", err)
	}
	api.searchDown = true
	if err := c.Remove(ctx, challenge("ab")); err == nil || !strings.Contains(err.Error(), "429") || strings.Contains(err.Error(), "permissions") {
		t.Errorf("while the search fails, the removal returns %v", err)
	}
	for content, want := range map[string]string{"bad-token": "Invalid access token", "CF_API_TOKEN=bad-token": "secret token: it must contain a Cloudflare API token"} {
		token = content
		if err := c.Add(ctx, challenge("c")); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "bad-token") {
			t.Errorf("%s: got %v, want %q", content, err, want)
		}
	}
}

func TestCloudflareFindsTheZoneOfASubdomain(t *testing.T) {
	api, ctx := &fakeCloudflare{}, t.Context()
	c := cloudflareAPI{token: "good-token", client: &http.Client{Transport: api}}
	r := &clusterpb.ChallengeRecord{Zone: "apps.example.org", Name: "_acme-challenge.apps.example.org", Value: "a"}
	if err := c.add(ctx, r); err != nil || len(api.records) != 1 || api.records[0].Name != r.GetName() {
		t.Errorf("the records are %v: %v", api.records, err)
	}
	if err := c.remove(ctx, r); err != nil || len(api.records) != 0 {
		t.Errorf("after the removal, the records are %v: %v", api.records, err)
	}
	r.Zone = "apps.example.net"
	if err := c.add(ctx, r); err == nil || !strings.Contains(err.Error(), "no Cloudflare zone that contains apps.example.net") {
		t.Errorf("for an unknown zone: %v", err)
	}
	c.token = "bad-token"
	if err := c.add(ctx, r); err == nil || !strings.Contains(err.Error(), "needs the permissions") {
		t.Errorf("with a rejected token: %v", err)
	}
}
