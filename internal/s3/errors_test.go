package s3

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// flaky fails the first requests with an HTTP status, or else with an error.
type flaky struct {
	failures, requests, status int
	err                        error
}

func (f *flaky) RoundTrip(r *http.Request) (*http.Response, error) {
	f.requests++
	if f.requests <= f.failures && f.err != nil {
		return nil, f.err
	}
	return server(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != "abc" {
			w.WriteHeader(http.StatusBadRequest)
		} else if f.requests <= f.failures {
			w.WriteHeader(f.status)
		}
	}).RoundTrip(r)
}

func TestOnlyTransientErrorsAreRetried(t *testing.T) {
	for _, tt := range []struct {
		flaky
		want int
	}{
		{flaky{failures: 2, status: 503}, 3},
		{flaky{failures: 1, status: 500}, 2},
		{flaky{failures: 1, status: 429}, 2},
		{flaky{failures: 1, err: syscall.ECONNRESET}, 2},
		{flaky{failures: 1, err: io.ErrUnexpectedEOF}, 2},
		{flaky{failures: 100, status: 503}, maxAttempts},
		{flaky{failures: 1, status: 403}, 1},
		{flaky{failures: 1, status: 501}, 1},
		{flaky{failures: 1, err: os.ErrDeadlineExceeded}, 1},
		{flaky{failures: 1, err: &net.DNSError{IsNotFound: true}}, 1},
		{flaky{failures: 1, err: &tls.CertificateVerificationError{Err: io.EOF}}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := Bucket{Endpoint: "http://host", Transport: &tt.flaky}.Put(t.Context(), "a", []byte("abc"))
			if tt.requests != tt.want || (err == nil) != (tt.want > tt.failures) {
				t.Errorf("%+v: %v, want %d requests", tt.flaky, err, tt.want)
			}
		})
	}
}

func TestRetriesEndWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		f := &flaky{failures: 100, status: 503}
		if err := (Bucket{Endpoint: "http://host", Transport: f}).Put(ctx, "a", []byte("abc")); err == nil || f.requests != 1 {
			t.Errorf("%d requests: %v", f.requests, err)
		}
	})
}

func TestDenialNamesThePermission(t *testing.T) {
	ctx, b := t.Context(), bucketWithResponse(403, "<Error><Code>AccessDenied</Code><Region>north</Region></Error>")
	_, errGet := b.Get(ctx, "a")
	_, errList := b.List(ctx, "a")
	for want, err := range map[string]error{
		"s3:GetObject": errGet, "s3:ListBucket": errList, "s3:PutObject": b.Put(ctx, "a", nil), "s3:DeleteObject": b.Delete(ctx, "a"),
	} {
		if !strings.Contains(fmt.Sprint(err), "needs the permission "+want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := bucketWithResponse(403, "<Error><Code>SignatureDoesNotMatch</Code></Error>").Put(ctx, "a", nil); strings.Contains(err.Error(), "permission") {
		t.Errorf("a wrong key: %v", err)
	}
}

func TestWrongRegion(t *testing.T) {
	redirect := Bucket{Endpoint: "http://host", Transport: server(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
		w.WriteHeader(http.StatusMovedPermanently)
	})}
	withRegion := bucketWithResponse(400, "")
	withRegion.Key, _ = ParseKey([]byte("aws_access_key_id=a\naws_secret_access_key=b\nregion = eu-west-1"))
	for want, b := range map[string]Bucket{
		"--s3-region eu-west-1":                   redirect,
		"--s3-region north":                       bucketWithResponse(400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>north</Region></Error>"),
		"the bucket is at b.example":              bucketWithResponse(301, "<Error><Code>PermanentRedirect</Code><Endpoint>b.example</Endpoint></Error>"),
		"is ignored: specify it with --s3-region": withRegion,
	} {
		if _, err := b.List(t.Context(), ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if withRegion.Region = "eu-west-1"; withRegion.Ignored() != "" {
		t.Errorf("with the option: %s", withRegion.Ignored())
	}
}

func TestDestructiveRules(t *testing.T) {
	const enabled, expire = "<Status>Enabled</Status>", "<Expiration><Days>30</Days></Expiration>"
	for rule, want := range map[string]bool{
		enabled + expire: true,
		enabled + expire + "<Filter><Prefix>prod/</Prefix></Filter>":                                              true,
		enabled + expire + "<Filter><And><Prefix>prod/c1-00/volumes/</Prefix></And></Filter>":                     true,
		enabled + "<Prefix>pro</Prefix><Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>":                true,
		enabled + "<Transition><StorageClass>DEEP_ARCHIVE</StorageClass></Transition>":                            true,
		enabled + "<Transition><StorageClass>GLACIER_IR</StorageClass></Transition>":                              false,
		enabled + expire + "<Filter><Prefix>prod/muster-</Prefix></Filter>":                                       false,
		enabled + expire + "<Filter><And><Prefix>logs/</Prefix></And></Filter>":                                   false,
		enabled + expire + "<Prefix>logs/</Prefix>":                                                               false,
		enabled + expire + "<Filter><Tag><Key>temporary</Key></Tag></Filter>":                                     false,
		enabled + "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>":          false,
		enabled + "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>": false,
		"<Status>Disabled</Status>" + expire:                                                                      false,
	} {
		b := bucketWithResponse(200, "<LifecycleConfiguration><Rule><ID>r</ID>"+rule+"</Rule></LifecycleConfiguration>")
		if ids, err := b.DestructiveRules(t.Context(), "prod/c1-"); err != nil || slices.Contains(ids, "r") != want {
			t.Errorf("%s: got %v, %v, want %t", rule, ids, err, want)
		}
	}
}

// ipv6Only can connect only to dual-stack endpoints. It records the URLs of the requests.
type ipv6Only struct{ urls []string }

func (h *ipv6Only) RoundTrip(r *http.Request) (*http.Response, error) {
	h.urls = append(h.urls, r.URL.String())
	if !strings.Contains(r.URL.Host, ".dualstack.") {
		return nil, &net.OpError{Op: "dial", Err: syscall.ENETUNREACH}
	}
	return server(func(http.ResponseWriter, *http.Request) {}).RoundTrip(r)
}

func TestOnlyTheDefaultEndpointFallsBackToDualStack(t *testing.T) {
	for endpoint, want := range map[string][]string{
		"":            {"https://bucket.s3.us-east-1.amazonaws.com/a", "https://bucket.s3.dualstack.us-east-1.amazonaws.com/a"},
		"http://host": {"http://host/bucket/a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := new(ipv6Only)
			err := Bucket{Endpoint: endpoint, Name: "bucket", Transport: h}.Put(t.Context(), "a", nil)
			if got := slices.Compact(h.urls); !slices.Equal(got, want) || (err == nil) != (endpoint == "") {
				t.Errorf("endpoint %q: requested %v, want %v: %v", endpoint, got, want, err)
			}
		})
	}
}

func TestOtherRegion(t *testing.T) {
	const malformed = "<Error><Code>AuthorizationHeaderMalformed</Code><Message>the region 'us-east-1' is wrong; expecting '%s'</Message></Error>"
	oracle := bucketWithResponse(403, "<Error><Code>SignatureDoesNotMatch</Code></Error>")
	oracle.Endpoint = "https://acme.compat.objectstorage.me-jeddah-1.oraclecloud.com"
	for _, tt := range []struct {
		bucket Bucket
		want   string
	}{
		{bucketWithResponse(400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>fr-par</Region></Error>"), "fr-par"},
		{bucketWithResponse(400, fmt.Sprintf(malformed, "SBG")), "SBG"},
		{oracle, "me-jeddah-1"},
		{bucketWithResponse(400, fmt.Sprintf(malformed, "other.example/")), ""}, // the region becomes part of a hostname
		{bucketWithResponse(400, "<Error><Region>us-east-1</Region></Error>"), ""},
		{bucketWithResponse(403, "<Error><Code>SignatureDoesNotMatch</Code><Region>north</Region></Error>"), ""},
	} {
		if err := tt.bucket.Put(t.Context(), "a", nil); OtherRegion(err) != tt.want {
			t.Errorf("%v: got %q, want %q", err, OtherRegion(err), tt.want)
		}
	}
}
