package port_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/port"
)

func TestParseHostIP(t *testing.T) {
	tests := map[string]struct{ want, text, err string }{
		"10.0.0.5":        {want: "10.0.0.5/32", text: "10.0.0.5"},
		"127.0.0.1":       {want: "127.0.0.1/32", text: "127.0.0.1"},
		"2001:db8::5":     {want: "2001:db8::5/128", text: "[2001:db8::5]"},
		"0.0.0.0":         {want: "0.0.0.0/0", text: "0.0.0.0"},
		"::":              {want: "::/0", text: "[::]"},
		"::1":             {err: "use 127.0.0.1"},
		"fe80::1":         {err: "multicast and link-local addresses are not supported"},
		"224.0.0.1":       {err: "multicast and link-local addresses are not supported"},
		"::ffff:10.0.0.5": {err: "use an IP address"},
		"2001:DB8::5":     {err: "use an IP address"},
		"fe80::1%eth0":    {err: "use an IP address"},
		"node1":           {err: `host IP "node1": use an IP address`},
		"10.0.0.0/8":      {err: "use an IP address"},
	}
	for in, tt := range tests {
		got, err := port.ParseHostIP(in)
		if tt.err != "" {
			if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%s: %v, want %q", in, err, tt.err)
			}
			continue
		}
		if err != nil || got.String() != tt.want || port.HostText(in) != tt.text {
			t.Errorf("%s: %s, %v, shown as %s, want %s and %s", in, got, err, port.HostText(in), tt.want, tt.text)
		}
	}
	if got := port.HostText(""); got != "*" {
		t.Errorf("HostText of an empty host IP = %s, want *", got)
	}
}

func TestUnbracketed(t *testing.T) {
	for in, want := range map[string]string{
		"[fd00::5]": "fd00::5", "[fd00::/8]": "fd00::/8", "fd00::5": "fd00::5", "app": "app",
		"[app]": "[app]", "[fd00::5": "[fd00::5", "]fd00::5[": "]fd00::5[", "[": "[", "": "",
	} {
		if got := port.Unbracketed(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
