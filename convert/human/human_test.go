package human

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestText(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ago := func(d time.Duration) string { return Ago(timestamppb.New(now.Add(-d)), now) }
	tests := map[string]struct{ got, want string }{
		"id":             {ID("0123456789abcdef", false), "0123456789ab"},
		"untruncated id": {ID("0123456789abcdef", true), "0123456789abcdef"},
		"short id":       {ID("01", false), "01"},
		"minutes":        {ago(2 * time.Minute), "2 minutes ago"},
		"now":            {ago(0), "less than a second ago"},
		"the future":     {ago(-time.Minute), "less than a second ago"},
		"never":          {Ago(nil, now), ""},
		"size":           {Size(187_000_000), "187MB"},
		"memory":         {Memory(64 << 20), "64MiB"},
		"ellipsis":       {Ellipsis("abcdef", 4), "abc…"},
		"fits":           {Ellipsis("abcd", 4), "abcd"},
		"unknown width":  {Ellipsis("abcd", 0), "abcd"},
		"non-ASCII text": {Ellipsis("äöüß", 3), "äö…"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if tt.got != tt.want {
				t.Errorf("got %q, want %q", tt.got, tt.want)
			}
		})
	}
}

func TestImage(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("0", 64)
	tests := map[string]string{
		"nginx":                              "nginx",
		"nginx:1.29" + digest:                "nginx:1.29",
		"docker.io/library/nginx:1" + digest: "nginx:1",
		"nginx" + digest:                     "nginx" + digest,
		"registry.example.com/a/b:2":         "registry.example.com/a/b:2",
		"Not An Image":                       "Not An Image",
	}
	for in, want := range tests {
		if got := Image(in, false); got != want {
			t.Errorf("Image(%q) = %q, want %q", in, got, want)
		}
		if got := Image(in, true); got != in {
			t.Errorf("Image(%q, noTrunc) = %q", in, got)
		}
	}
}
