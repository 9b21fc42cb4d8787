package inside

import (
	"fmt"
	"testing"
)

func TestParseLocation(t *testing.T) {
	for arg, want := range map[string]location{
		"web:/etc": {"web", "/etc"}, "web.2:proxy:/a:b": {"web.2:proxy", "/a:b"}, "web:etc": {"web", "etc"}, "web:": {"web", ""},
		"file": {"", "file"}, "./a:b": {"", "./a:b"}, "/a:b": {"", "/a:b"}, "dir/a:b": {"", "dir/a:b"}, ":a": {"", ":a"},
	} {
		if got := parseLocation(arg); got != want {
			t.Errorf("%q: %q, want %q", arg, got, want)
		}
	}
}

func TestParsePortPair(t *testing.T) {
	for arg, want := range map[string]string{
		"80": "127.0.0.1:80 80", "8080:80": "127.0.0.1:8080 80", ":80": "127.0.0.1:0 80", "localhost:1:2": "127.0.0.1:1 2",
		"0.0.0.0::80": "0.0.0.0:0 80", "[::1]:8080:80": "[::1]:8080 80",
		"": "", "0": "", "80:": "", "65536:80": "", "53/udp": "", "10.0.0.1:80": "", "host:1:2": "",
	} {
		got := ""
		if p, err := parsePortPair(arg); err == nil {
			got = fmt.Sprint(p.local, p.remote)
		}
		if got != want {
			t.Errorf("%q: %q, want %q", arg, got, want)
		}
	}
}
