package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestValidateSpec(t *testing.T) {
	type spec = clusterpb.BackupSpec
	public := newKey(t).Recipient().String()
	s3 := func(to, endpoint string) *spec { return &spec{Destination: to, S3Endpoint: endpoint, S3Secret: "key"} }
	for change, want := range map[*spec]string{
		{Schedule: "0 3 * * *", TimeZone: "Europe/Berlin"}: "",
		s3("s3://bucket", ""):                              "",
		s3("s3://my.bucket/a/b.c/", "http://[::1]:9000/"):  "",

		{Schedule: " @manual"}:                            "never take a backup",
		{Schedule: "daily"}:                               `schedule "daily"`,
		{TimeZone: "Local"}:                               `time zone "Local"`,
		{Destination: "backups"}:                          "use an absolute directory",
		{Destination: "/a\nb"}:                            "destination",
		{Destination: "/" + strings.Repeat("a", 900)}:     "at most 900 bytes",
		{S3Region: "eu"}:                                  "is a directory",
		{Destination: "s3://bucket"}:                      "--s3-secret",
		{Destination: "s3://bucket", S3Region: "a.evil/"}: "S3 region",
		{Destination: "s3://bucket", S3Secret: "key", S3VirtualHosted: true, S3Endpoint: "https://oss.example"}: "",
		{Destination: "s3://bucket", S3Secret: "key", S3VirtualHosted: true, S3Endpoint: "http://[::1]:9000"}:   "requires a hostname",
		{Destination: "s3://bucket", S3Secret: "key", S3VirtualHosted: true}:                                    "requires --s3-endpoint",
		{S3VirtualHosted: true}: "is a directory",

		s3("s3://", ""):                              `bucket ""`,
		s3("s3://host:9000/bucket", ""):              "--s3-endpoint",
		s3("s3://bucket/../other", ""):               "prefix",
		s3("s3://bucket//a", ""):                     "prefix",
		s3("s3://id:hunter2@bucket", ""):             "contains an @",
		s3("s3://bucket", "https://id:hunter2@host"): "contains an @",
		s3("s3://bucket", "host:9000"):               "use https://HOST",
		s3("s3://bucket", "https://host/bucket"):     "use https://HOST",
		s3("s3://bucket", "%"):                       "use https://HOST",
	} {
		s := &spec{Schedule: "@daily", Destination: "/backups", Recipients: []string{public}}
		proto.Merge(s, change)
		err := ValidateSpec(s)
		if want == "" && err != nil || want != "" && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%v: %v, want %q", change, err, want)
		}
	}
}

func TestNextAttemptAndOverdue(t *testing.T) {
	midnight := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	at := func(d time.Duration) *clusterpb.BackupAttempt {
		return &clusterpb.BackupAttempt{At: timestamppb.New(midnight.Add(d))}
	}
	const day = 24 * time.Hour
	type schedule = clusterpb.BackupSchedule
	for _, c := range []struct {
		b         *schedule
		now, next time.Duration
		overdue   bool
	}{
		{&schedule{LastSuccess: at(time.Second)}, day + time.Hour, day, false},
		{&schedule{LastSuccess: at(time.Second)}, day + time.Hour + time.Second, day, true},
		{&schedule{LastSuccess: at(0), LastFailure: at(day), Failures: 1}, day, day + 10*time.Second, false},
		{&schedule{LastFailure: at(0), Failures: 3}, 0, 40 * time.Second, true},
		{&schedule{LastFailure: at(0), Failures: 1000}, 0, 15 * time.Minute, true},
		{&schedule{LastFailure: at(day - time.Minute), Failures: 1000}, day, day, true},
	} {
		c.b.Spec = &clusterpb.BackupSpec{Schedule: "@daily"}
		if next, overdue := NextAttempt(c.b).Sub(midnight), Overdue(c.b, midnight.Add(c.now)); next != c.next || overdue != c.overdue {
			t.Errorf("%v: next after %s, overdue %t; want %s, %t", c.b, next, overdue, c.next, c.overdue)
		}
	}
	if !NextAttempt(&schedule{}).IsZero() || Overdue(nil, midnight) {
		t.Error("the first backup must be due immediately, and none overdue without a schedule")
	}
}
