package port_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/port"
)

func TestParseDestination(t *testing.T) {
	for text, want := range map[string]string{
		"db:5432":                        "db:5432/tcp",
		"tasks.db:53/UDP":                "tasks.db:53/udp",
		"10.0.0.2:1/tcp":                 "10.0.0.2:1/tcp",
		"[fd00::1]:65535":                "[fd00::1]:65535/tcp",
		"_app:80":                        "_app:80/tcp",
		"db":                             "it has no port",
		"":                               "it has no port",
		":80":                            "neither a name nor an address",
		"fd00::1:80":                     "neither a name nor an address",
		"a b:80":                         "neither a name nor an address",
		strings.Repeat("a", 254) + ":80": "neither a name nor an address",
		"db:0":                           `port "0" is not between 1 and 65535`,
		"db:65536":                       `port "65536" is not`,
		"db:http":                        `port "http" is not`,
		"db:80/sctp":                     `protocol "sctp" is neither`,
		"db:80/":                         `protocol "" is neither`,
		"[10.0.0.2]:80":                  "the host in brackets is not an IPv6 address",
		"[fd00::1:80":                    "the host in brackets is not an IPv6 address",
		"[fe80::1%eth0]:80":              "the host in brackets is not an IPv6 address",
	} {
		d, err := port.ParseDestination(text)
		if err == nil {
			again, err := port.ParseDestination(d.String())
			if d.String() != want || err != nil || again != d {
				t.Errorf("%q parses to %s and round-trips to %v, %v; want %s", text, d, again, err, want)
			}
			continue
		}
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %s", text, err, want)
		}
	}
}
