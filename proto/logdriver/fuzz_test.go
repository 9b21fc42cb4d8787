package logdriver

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// FuzzParse checks that no input causes a panic.
func FuzzParse(f *testing.F) {
	f.Add("syslog", "syslog-address", "tcp+tls://[::1]:514")
	f.Add("fluentd", "fluentd-address", "unix:///run/f")
	f.Add("otlp", "otlp-headers", "a=b,c=%20")
	f.Add("otlp", "otlp-endpoint", "https://a/b")
	f.Add("json-file", "max-size", "10m")
	f.Fuzz(func(_ *testing.T, name, key, value string) {
		option := map[string]string{key: value}
		_, _ = Parse(&clusterpb.LogDriver{Name: name, Options: option})
		_, _ = Parse(&clusterpb.LogDriver{Name: name, Credentials: option})
	})
}
