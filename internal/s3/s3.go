// Package s3 puts, gets, lists and deletes objects on a server that implements the Amazon S3 protocol:
// https://docs.aws.amazon.com/AmazonS3/latest/API/. The package needs only a few requests, so it does not link an
// SDK into the binary; only request signing uses Amazon's library.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // the protocol's checksum
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"github.com/muster/muster/internal/wait"
)

const (
	// maxResponseBytes limits one response, in bytes. A page of a listing has up to 1,000 keys of 1 KiB.
	maxResponseBytes = 4 << 20
	// maxObjectBytes limits a downloaded object. It is Amazon's limit for one PUT.
	maxObjectBytes = 5 << 30
	// maxPages and maxObjects limit a listing.
	maxPages, maxObjects = 1000, 100_000
	// A request is sent up to maxAttempts times, with delays that double from firstRetry to longestRetry.
	maxAttempts              = 5
	firstRetry, longestRetry = 250 * time.Millisecond, 2 * time.Second
)

// Bucket is one bucket on a server. Calls are limited by their contexts, and retry transient errors for a few
// seconds.
type Bucket struct {
	// Transport sends the requests. Redirects are not followed, because a signature is valid for one
	// host.
	Transport http.RoundTripper
	// Endpoint is SCHEME://HOST[:PORT], or empty for Amazon. Region is us-east-1 when empty.
	Endpoint, Region string
	Name             string
	Key              Key
	// VirtualHosted puts the bucket name into the hostname of Endpoint instead of the path.
	VirtualHosted bool
}

// Object is an entry of a listing.
type Object struct {
	Key  string
	Size int64
}

// Put stores an object atomically. Keys must not need URL escaping.
func (b Bucket) Put(ctx context.Context, key string, data []byte) error {
	_, err := b.do(ctx, request{action: ActionPut, method: http.MethodPut, key: key, body: data})
	return err
}

// Get returns the content of an object.
func (b Bucket) Get(ctx context.Context, key string) ([]byte, error) {
	return b.do(ctx, request{action: ActionGet, key: key})
}

// Delete removes an object. A missing object is not an error.
func (b Bucket) Delete(ctx context.Context, key string) error {
	_, err := b.DeleteCurrent(ctx, key)
	return err
}

// DeleteCurrent is like Delete, and reports whether the bucket keeps the object as a noncurrent version. A bucket whose
// versioning is suspended also creates a delete marker, but without a version ID.
func (b Bucket) DeleteCurrent(ctx context.Context, key string) (keepsVersion bool, _ error) {
	var header http.Header
	_, err := b.do(ctx, request{action: ActionDelete, method: http.MethodDelete, key: key, responseHeader: &header})
	if r, ok := errors.AsType[*responseError](err); ok && r.Code == "NoSuchKey" {
		return false, nil
	}
	version := cmp.Or(header.Get("X-Amz-Version-Id"), "null")
	return header.Get("X-Amz-Delete-Marker") == "true" && version != "null", err
}

// List returns the objects whose keys begin with prefix.
func (b Bucket) List(ctx context.Context, prefix string) (objects []Object, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}}
	for pages := 0; pages < maxPages && len(objects) < maxObjects; pages++ {
		resp, err := b.do(ctx, request{action: ActionList, query: query})
		if err != nil {
			return nil, err
		}
		var page struct {
			XMLName               xml.Name `xml:"ListBucketResult"`
			Contents              []Object
			IsTruncated           bool
			NextContinuationToken string
		}
		if xml.Unmarshal(resp, &page) != nil || page.IsTruncated && page.NextContinuationToken == "" {
			return nil, errors.New("the response is not an S3 listing (ListObjectsV2)")
		}
		if objects = append(objects, page.Contents...); !page.IsTruncated {
			return objects, nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
	return nil, fmt.Errorf("the listing has more than %d objects or %d pages", maxObjects, maxPages)
}

func (b Bucket) region() string { return cmp.Or(b.Region, "us-east-1") }

// Resolved returns the bucket with the defaults filled in. A custom endpoint defaults to path-style addressing, which
// needs no wildcard DNS record. Amazon prefers the bucket in the hostname, but Amazon's certificate does not cover
// bucket names that contain a dot.
func (b Bucket) Resolved() Bucket {
	b.Region = b.region()
	b.Endpoint = strings.TrimSuffix(b.Endpoint, "/")
	if b.Endpoint == "" {
		b.Endpoint = "https://s3." + b.Region + ".amazonaws.com"
		b.VirtualHosted = !strings.Contains(b.Name, ".")
	}
	return b
}

// dualStack returns a bucket at Amazon with the endpoint that also has IPv6 addresses. It is not the default, because
// allow lists and the private DNS of a VPC endpoint may cover only the other hostname.
func (b Bucket) dualStack() Bucket {
	b = b.Resolved()
	b.Endpoint = "https://s3.dualstack." + b.Region + ".amazonaws.com"
	return b
}

// url returns the URL of an object.
func (b Bucket) url(key string) string {
	b = b.Resolved()
	if b.VirtualHosted {
		return strings.Replace(b.Endpoint, "://", "://"+b.Name+".", 1) + "/" + key
	}
	return b.Endpoint + "/" + b.Name + "/" + key
}

// request is idempotent, so it can be repeated after a lost response.
type request struct {
	// action is the permission that the request needs. method is GET if empty.
	action, method, key string
	query               url.Values
	body                []byte
	// responseHeader receives the header of a successful response, unless it is nil.
	responseHeader *http.Header
}

// do sends a request, repeats it after transient errors, and returns the body of a successful response.
func (b Bucket) do(ctx context.Context, r request) ([]byte, error) {
	attempts := 0
	data, err := wait.Retry(ctx, wait.Exact(firstRetry, longestRetry).WithJitter(0.25), 0, func() ([]byte, error) {
		data, err := b.send(ctx, r)
		if b.Endpoint == "" && isDialError(err) { // the host may have only IPv6
			if fallback, fallbackErr := b.dualStack().send(ctx, r); !isDialError(fallbackErr) {
				data, err = fallback, fallbackErr
			}
		}
		if attempts++; err != nil && (attempts == maxAttempts || ctx.Err() != nil || !isTransient(err)) {
			return nil, wait.Permanent(err)
		}
		return data, err
	})
	if ignored := b.Ignored(); err != nil && ignored != "" {
		err = fmt.Errorf("%w; %s", err, ignored)
	}
	return data, err
}

func (b Bucket) send(ctx context.Context, r request) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, cmp.Or(r.method, http.MethodGet), b.url(r.key), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = strings.ReplaceAll(r.query.Encode(), "+", "%20") // match the encoding that is signed
	if err := b.sign(req, r.body); err != nil {
		return nil, fmt.Errorf("sign the request: %w", err)
	}
	response, err := b.Transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", req.URL.Host, err)
	}
	defer response.Body.Close()
	limit := int64(maxResponseBytes)
	if r.action == ActionGet && response.StatusCode == http.StatusOK {
		limit = maxObjectBytes
	}
	data, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, limit))
	if response.StatusCode/100 != 2 {
		failure := &responseError{host: req.URL.Host, status: response.StatusCode, action: r.action, region: b.region()}
		// A proxy's error response may not be XML. The status code is then sufficient.
		_ = xml.Unmarshal(data, failure)
		failure.Region = cmp.Or(response.Header.Get("X-Amz-Bucket-Region"), failure.Region)
		return nil, failure
	}
	if err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", req.URL.Host, err)
	}
	if r.responseHeader != nil {
		*r.responseHeader = response.Header
	}
	return data, nil
}

func (b Bucket) sign(r *http.Request, body []byte) error {
	if r.Method == http.MethodPut {
		sum := md5.Sum(body) //nolint:gosec // buckets with Object Lock require it
		r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	sum := sha256.Sum256(body)
	signer := sigv4.New(func(o *v4.SignerOptions) {
		o.DisableDoublePathEscape, o.AddPayloadHashHeader, o.HeaderRules = true, true, allHeaders{}
	})
	return signer.SignRequest(&sigv4.SignRequestInput{Request: r, PayloadHash: sum[:], Credentials: b.Key.credentials, Service: "s3", Region: b.region()})
}

type allHeaders struct{}

// IsSigned implements v4.SignedHeaderRules.
func (allHeaders) IsSigned(string) bool { return true }
