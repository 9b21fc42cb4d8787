package s3

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// server serves requests without a network.
type server http.HandlerFunc

func (s server) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s(w, r)
	return w.Result(), nil
}

func TestParseKey(t *testing.T) {
	utf16LE := func(ascii string) string { return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }
	for content, want := range map[string]string{
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hunter2=":                                             "id hunter2= ",
		"export AWS_ACCESS_KEY_ID='id'\r\nexport AWS_SECRET_ACCESS_KEY=\"hunter2\"\r\n":                    "id hunter2 ",
		"[default]\naws_access_key_id = id\naws_secret_access_key = hunter2\naws_session_token = t\na = b": "id hunter2 t",
		"id:hunter2": "",

		"AWS_ACCESS_KEY_ID=id  # für Backups\nAWS_SECRET_ACCESS_KEY=hunter#2\t# old": "id hunter#2 ",
		"AWS_ACCESS_KEY_ID='id' # it's new\nAWS_SECRET_ACCESS_KEY=\"hunter #2\"":     "id hunter #2 ",
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY= # hunter2":                     "",

		"\ufeffAWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=hunter2\r\n":                  "id hunter2 ",
		utf16LE("AWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=hunter2\r\n"):               "id hunter2 ",
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=":                                     "",
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hunter2\x00":                          "",
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hunter2\nAWS_SECRET_ACCESS_KEY=other": "",
	} {
		k, err := ParseKey([]byte(content))
		got := fmt.Sprint(k.credentials.AccessKeyID, " ", k.credentials.SecretAccessKey, " ", k.credentials.SessionToken)
		if want == "" && (err == nil || strings.Contains(err.Error(), "hunter2")) || want != "" && got != want {
			t.Errorf("%q: %q, %v; want %q", content, got, err, want)
		}
	}
}

func TestPut(t *testing.T) {
	for want, b := range map[string]Bucket{
		"http://minio:9000/bucket/a/b":                     {Endpoint: "http://minio:9000/", Name: "bucket"},
		"https://bucket.oss.example:8443/a/b":              {Endpoint: "https://oss.example:8443/", Name: "bucket", VirtualHosted: true},
		"https://bucket.s3.us-east-1.amazonaws.com/a/b":    {Name: "bucket"},
		"https://s3.eu-west-1.amazonaws.com/my.bucket/a/b": {Name: "my.bucket", Region: "eu-west-1"},
	} {
		b.Transport = server(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			signed := "/" + b.region() + "/s3/aws4_request, SignedHeaders=content-md5;host;x-amz-content-sha256;x-amz-date,"
			if r.URL.String() != want || string(body) != "abc" || r.ContentLength != 3 ||
				r.Header.Get("Content-MD5") != "kAFQmDzST7DWlj99KOF/cg==" || !strings.Contains(r.Header.Get("Authorization"), signed) {
				t.Errorf("want %s, got %s with %q and %v", want, r.URL, body, r.Header)
			}
		})
		if err := b.Put(t.Context(), "a/b", []byte("abc")); err != nil {
			t.Error(err)
		}
	}
}

func TestListFollowsPages(t *testing.T) {
	b := Bucket{Name: "bucket", Transport: server(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]string{
			"list-type=2&prefix=p%2F": `<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Contents><Key>p/a</Key><Size>1</Size></Contents>
				<IsTruncated>true</IsTruncated><NextContinuationToken>x+ y</NextContinuationToken></ListBucketResult>`,
			"continuation-token=x%2B%20y&list-type=2&prefix=p%2F": `<ListBucketResult><Contents><Key>p/b</Key><Size>2</Size></Contents></ListBucketResult>`,
		}[r.URL.RawQuery])
	})}
	if got, err := b.List(t.Context(), "p/"); err != nil || !slices.Equal(got, []Object{{"p/a", 1}, {"p/b", 2}}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func bucketWithResponse(status int, body string) Bucket {
	return Bucket{Endpoint: "http://host", Name: "bucket", Transport: server(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})}
}

func TestGetIsNotLimitedLikeAListing(t *testing.T) {
	content := strings.Repeat("x", maxResponseBytes+1)
	if got, err := bucketWithResponse(200, content).Get(t.Context(), "a"); err != nil || string(got) != content {
		t.Errorf("got %d of %d bytes, %v", len(got), len(content), err)
	}
}

func TestBadResponses(t *testing.T) {
	const endless = `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>x</NextContinuationToken></ListBucketResult>`
	for want, b := range map[string]Bucket{
		"host returned HTTP status 403: AccessDenied: Go away": bucketWithResponse(403, "<Error><Code>AccessDenied</Code><Message>Go\naway</Message></Error>"),
		"host returned HTTP status 307":                        bucketWithResponse(307, "elsewhere"),
		"specify --s3-virtual-hosted":                          bucketWithResponse(403, "<Error><Code>SecondLevelDomainForbidden</Code></Error>"),
		"not an S3 listing":                                    bucketWithResponse(200, "<html></html>"),
		"more than":                                            bucketWithResponse(200, endless),
	} {
		if _, err := b.List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if err := bucketWithResponse(404, "<Error><Code>NoSuchKey</Code></Error>").Delete(t.Context(), "a"); err != nil {
		t.Errorf("deleting a missing object: %v", err)
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key")
	f.Fuzz(func(t *testing.T, content string) {
		if k, err := ParseKey([]byte(content)); err == nil && strings.ContainsAny(k.credentials.AccessKeyID+k.credentials.SessionToken, "\r\n\x00") {
			t.Errorf("%q would break a header", content)
		}
	})
}
