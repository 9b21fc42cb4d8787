package backup

import (
	"cmp"
	"net"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/schedule"
)

// maxLocation limits a destination and an endpoint, in bytes. With a file name appended, a destination still fits
// the 1,024-byte limit of an S3 key.
const maxLocation = 900

var (
	bucketName = lazyregexp.New(`^[a-zA-Z0-9][\w.-]{1,253}[a-zA-Z0-9]$`)
	// keyPrefix matches a valid S3 key prefix. It excludes the characters that servers and proxies escape
	// inconsistently.
	keyPrefix  = regexp.MustCompile(`^([\w-][\w.-]*/)*$`)
	regionName = lazyregexp.New(`^[\w-]{0,63}$`)
)

// S3Location splits a destination of the form s3://BUCKET[/PREFIX]; ok is false for any other form. prefix is
// empty or ends with a slash.
func S3Location(destination string) (bucket, prefix string, ok bool) {
	rest, ok := strings.CutPrefix(destination, "s3://")
	if !ok {
		return "", "", false
	}
	if bucket, prefix, _ = strings.Cut(rest, "/"); prefix != "" && !strings.HasSuffix(prefix, "/") {
		prefix += "/"
	}
	return bucket, prefix, true
}

// ValidateSpec runs the checks of a backup schedule that need no cluster state. Errors are of kind
// InvalidArgument.
func ValidateSpec(s *clusterpb.BackupSpec) error {
	if _, err := ParseRecipients(s.GetRecipients()); err != nil {
		return err
	}
	if strings.TrimSpace(s.GetSchedule()) == schedule.Manual {
		return errtext.Invalidf(`schedule %s would never take a backup: use a cron expression, or "muster swarm backup FILE"`, schedule.Manual)
	}
	if s.GetKeep() > 0 && s.GetRetention() != nil {
		return errtext.Invalidf("specify either keep or retention")
	}
	_, err := schedule.Parse(s.GetSchedule(), s.GetTimeZone())
	return cmp.Or(err, text.Check(s), text.CheckLine("schedule", s.GetSchedule()), validateDestination(s))
}

func validateDestination(s *clusterpb.BackupSpec) error {
	to := s.GetDestination()
	_, _, isS3 := S3Location(to)
	switch {
	case len(to) > maxLocation:
		return errtext.Invalidf("destination %s: use at most %d bytes", text.Quote(to), maxLocation)
	case !isS3 && !path.IsAbs(to):
		return errtext.Invalidf("destination %s: use an absolute directory or s3://BUCKET[/PREFIX]", text.Quote(to))
	case !isS3 && (s.GetS3Endpoint()+s.GetS3Region()+s.GetS3Secret() != "" || s.GetS3VirtualHosted()):
		return errtext.Invalidf("destination %s is a directory: an S3 endpoint, region or secret requires s3://BUCKET[/PREFIX]", text.Quote(to))
	case !isS3:
		return text.CheckLine("destination", to)
	}
	err := ValidateS3(s, "store the access key in a secret and specify it with --s3-secret")
	if err == nil && s.GetS3Secret() == "" {
		return errtext.Invalidf("destination %s needs an access key: specify the secret that contains it with --s3-secret", text.Quote(to))
	}
	return err
}

// ValidateS3 checks the bucket, prefix, region and endpoint of an S3 destination. keyRemedy is the advice that
// is appended to the error if a URL contains an access key. Errors are of kind InvalidArgument.
func ValidateS3(s *clusterpb.BackupSpec, keyRemedy string) error {
	bucket, prefix, _ := S3Location(s.GetDestination())
	switch {
	case strings.Contains(s.GetDestination(), "@"): // do not quote the destination, which may contain a password
		return errtext.Invalidf("the destination contains an @: %s", keyRemedy)
	case strings.Contains(s.GetS3Endpoint(), "@"):
		return errtext.Invalidf("the S3 endpoint contains an @: %s", keyRemedy)
	case !bucketName.MatchString(bucket):
		return errtext.Invalidf("bucket %s: use 3 to 255 letters, digits, dots, dashes and underscores; specify the server with --s3-endpoint", text.Quote(bucket))
	case !keyPrefix.MatchString(prefix):
		return errtext.Invalidf("prefix %s: use names of letters, digits, dots, dashes and underscores, separated by slashes", text.Quote(prefix))
	case !regionName.MatchString(s.GetS3Region()):
		return errtext.Invalidf("S3 region %s: use a name such as eu-central-1", text.Quote(s.GetS3Region()))
	}
	return validateEndpoint(s.GetS3Endpoint(), s.GetS3VirtualHosted())
}

func validateEndpoint(endpoint string, virtualHosted bool) error {
	switch u, err := url.Parse(endpoint); {
	case endpoint == "" && virtualHosted:
		return errtext.Invalidf("--s3-virtual-hosted requires --s3-endpoint")
	case endpoint == "":
	case err != nil || len(endpoint) > maxLocation || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" ||
		strings.TrimSuffix(endpoint, "/") != u.Scheme+"://"+u.Host:
		return errtext.Invalidf("S3 endpoint %s: use https://HOST[:PORT] or http://HOST[:PORT]", text.Quote(endpoint))
	case virtualHosted && net.ParseIP(u.Hostname()) != nil:
		return errtext.Invalidf("S3 endpoint %s: --s3-virtual-hosted requires a hostname, not an IP address", text.Quote(endpoint))
	}
	return nil
}
