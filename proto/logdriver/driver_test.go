package logdriver

import (
	"maps"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// driver parses "NAME KEY=VALUE ...".
func driver(s string) *clusterpb.LogDriver {
	words := strings.Fields(s)
	d := &clusterpb.LogDriver{Name: words[0]}
	for _, word := range words[1:] {
		key, value, _ := strings.Cut(word, "=")
		Set(d, key, value)
	}
	return d
}

func TestAddresses(t *testing.T) {
	for in, want := range map[string]Address{
		"syslog":                                    {"unixgram", "/dev/log", false},
		"syslog max-buffer-size=4m":                 {"unixgram", "/dev/log", false},
		"syslog syslog-address=udp://logs":          {"udp", "logs:514", false},
		"syslog syslog-address=tcp://[::1]:601":     {"tcp", "[::1]:601", false},
		"syslog syslog-address=tcp+tls://logs":      {"tcp", "logs:6514", true},
		"fluentd fluentd-address=logs":              {"tcp", "logs:24224", false},
		"fluentd fluentd-address=tls://logs:1":      {"tcp", "logs:1", true},
		"fluentd fluentd-address=unix:///run/f":     {"unix", "/run/f", false},
		"otlp otlp-endpoint=https://logs/otlp/":     {"http", "https://logs/otlp/v1/logs", true},
		"otlp otlp-endpoint=http://logs:80/v1/logs": {"http", "http://logs:80/v1/logs", false},
	} {
		if c, err := Parse(driver(in)); err != nil || c.Address != want {
			t.Errorf("%s: got %#v, %v; want %#v", in, c.Address, err, want)
		}
	}
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	for in, want := range map[string]string{
		"journald syslog-facility=1":                         `"syslog-facility": the driver journald supports env, env-regex,`,
		"local mode=blocking":                                "use non-blocking",
		"local env-regex=(":                                  "missing closing )",
		"local labels=a=b":                                   "names without values",
		"json-file compress=yes":                             "true or false",
		"syslog max-buffer-size=much":                        "use a size",
		"syslog cache-max-size=1m":                           "use max-size and max-file",
		"syslog syslog-address=logs:514":                     `"logs:514": use udp://`,
		"syslog syslog-address=tcp://logs:65536":             "use udp://",
		"syslog syslog-address=tcp://logs/path":              "use udp://",
		"syslog syslog-address=unix://relative":              "use udp://",
		"syslog syslog-address=tcp://me:hunter2@logs":        "use udp://",
		"syslog syslog-facility=24":                          "use 0 to 23",
		"syslog syslog-format=json":                          "use rfc3164",
		"syslog syslog-tls-ca-cert=ca.pem":                   "absolute path",
		"syslog syslog-tls-skip-verify=true":                 "an address that uses TLS",
		"fluentd fluentd-address=tls://a fluentd-tls-key=/k": "both or neither",
		"fluentd fluentd-address=udp://logs":                 "use HOST[:PORT]",
		"fluentd fluentd-retry-wait=0":                       "from 10ms",
		"otlp otlp-endpoint=https://me:hunter2@logs":         "credentials belong in otlp-headers",
		"otlp otlp-endpoint=https://logs?key=hunter2":        "credentials belong in otlp-headers",
		"otlp otlp-headers=hunter2":                          "use NAME=VALUE",
		"otlp otlp-headers=a=hunter2%0A":                     "use NAME=VALUE",
	} {
		_, err := Parse(driver(in))
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q and no password", in, err, want)
		}
	}
	if _, err := Parse(&clusterpb.LogDriver{Name: OTLP, Options: map[string]string{headersOption: "a=b"}}); err == nil {
		t.Error("headers were accepted in the unredacted options")
	}
}

func TestKeepCredentials(t *testing.T) {
	old := driver("otlp otlp-endpoint=https://a otlp-headers=k=old")
	for in, want := range map[string]string{
		"otlp otlp-endpoint=https://a tag=x":              "k=old",
		"otlp otlp-endpoint=https://a otlp-headers=k=new": "k=new",
		"otlp otlp-endpoint=https://a otlp-headers=":      "",
		"otlp otlp-endpoint=https://b":                    "",
		"local":                                           "",
	} {
		next := driver(in)
		KeepCredentials(next, old)
		if got := next.GetCredentials()[headersOption]; got != want {
			t.Errorf("%s has the headers %q, want %q", in, got, want)
		}
	}
}

func TestAttributes(t *testing.T) {
	labels := map[string]string{"team": "shop", "tier": "web", "ZONE": "label"}
	env := []string{"ZONE=a=b", "PASSWORD=x", "LONG=" + strings.Repeat("x", 5000)}
	for in, want := range map[string]map[string]string{
		"local":                           {},
		"local env-regex= labels=":        {},
		"local labels=team,missing":       {"team": "shop"},
		"local labels-regex=^t":           {"team": "shop", "tier": "web"},
		"local labels=ZONE env-regex=^ZO": {"ZONE": "a=b"},
		"local env=LONG":                  {"LONG": strings.Repeat("x", maxAttribute-len("…")) + "…"},
	} {
		c, err := Parse(driver(in))
		if got := c.Attributes(labels, env); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", in, got, err, want)
		}
	}
}
