package s3

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// The actions of a bucket policy that the requests need.
const (
	ActionGet    = "s3:GetObject"
	ActionPut    = "s3:PutObject"
	ActionDelete = "s3:DeleteObject"
	ActionList   = "s3:ListBucket"

	actionGetLifecycle = "s3:GetLifecycleConfiguration"
)

// Needs returns the remedy for a denied action.
func Needs(action string) string { return "the access key needs the permission " + action }

// KeyRejected is the reason of a manager's error if [IsKeyRejected] applies to its cause.
const KeyRejected = "S3_KEY_REJECTED"

// IsDenied reports whether a server has denied a request, for any reason.
func IsDenied(err error) bool {
	r, ok := errors.AsType[*responseError](err)
	return ok && r.status == http.StatusForbidden
}

// IsKeyRejected reports whether a server does not accept the access key itself. A policy, a proxy or a wrong clock also
// cause the status 403, with other codes.
func IsKeyRejected(err error) bool {
	r, ok := errors.AsType[*responseError](err)
	return ok && slices.Contains([]string{"InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken"}, r.Code)
}

// responseError is an error response.
type responseError struct {
	host   string
	status int
	// action and region are those of the request.
	action, region string
	// Region and Endpoint are those of the bucket, if the server has sent them.
	Code, Message, Region, Endpoint string
}

// Error implements error.
func (r *responseError) Error() string {
	s := fmt.Sprintf("%s returned HTTP status %d", r.host, r.status)
	if r.Code != "" {
		s += ": " + oneLine(r.Code+": "+r.Message, 300)
	}
	if remedy := r.remedy(); remedy != "" {
		s += " (" + remedy + ")"
	}
	return s
}

func (r *responseError) remedy() string {
	switch {
	case r.Code == "SecondLevelDomainForbidden" || r.Code == "PathStyleDomainForbidden": // Alibaba OSS and Tencent COS
		return "specify --s3-virtual-hosted"
	case r.otherRegion() != "":
		return fmt.Sprintf("the bucket is not in %s: specify --s3-region %s", r.region, r.otherRegion())
	case r.Endpoint != "":
		return "the bucket is at " + oneLine(r.Endpoint, 300) + ": correct --s3-region or --s3-endpoint"
	case r.status == http.StatusForbidden && (r.Code == "AccessDenied" || r.Code == ""):
		return Needs(r.action)
	}
	return ""
}

var (
	regionName     = lazyregexp.New(`^[\w-]{1,63}$`)
	expectedRegion = lazyregexp.New(`region .*is wrong; expecting '([^']*)'`)
	oracleEndpoint = lazyregexp.New(`\.compat\.objectstorage\.([\w-]+)\.(?:oraclecloud|oci\.customer-oci)\.com(?::443)?$`)
)

// OtherRegion returns the bucket's region if err shows that the request was signed for another one, and otherwise "".
func OtherRegion(err error) string {
	if r, ok := errors.AsType[*responseError](err); ok {
		return r.otherRegion()
	}
	return ""
}

func (r *responseError) otherRegion() (region string) {
	// Servers that accept any region also name theirs in unrelated errors.
	if misdirected := r.status/100 == 3 || r.status == http.StatusBadRequest; misdirected {
		region = r.Region
	}
	if m := expectedRegion().FindStringSubmatch(r.Message); m != nil {
		region = cmp.Or(region, m[1])
	}
	// Oracle reports a wrong region like a wrong key.
	if m := oracleEndpoint().FindStringSubmatch(r.host); m != nil && r.Code == "SignatureDoesNotMatch" {
		region = m[1]
	}
	if region == r.region || !regionName().MatchString(region) {
		return ""
	}
	return region
}

func oneLine(s string, limit int) string {
	return strings.Join(strings.Fields(text.Clean(s, limit)), " ")
}

// isTransient reports whether the same request may succeed in a few seconds.
func isTransient(err error) bool {
	if r, ok := errors.AsType[*responseError](err); ok {
		return r.status == http.StatusTooManyRequests || r.status == http.StatusRequestTimeout || r.Code == "RequestTimeout" ||
			r.status >= http.StatusInternalServerError && r.status != http.StatusNotImplemented
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() { // it has already taken long
		return false
	}
	dns, isDNS := errors.AsType[*net.DNSError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	return !untrusted && !tooLarge && (!isDNS || !dns.IsNotFound)
}

func isDialError(err error) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == "dial"
}
