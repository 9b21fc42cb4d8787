package spec

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

func TestParseCaller(t *testing.T) {
	tests := map[string]string{ // "" means rejected
		"app": "app", "app:6379": "app:6379/tcp", "app:53/UDP": "app:53/udp",
		"10.1.0.0/24": "10.1.0.0/24", "10.1.0.0/24:80": "10.1.0.0/24:80/tcp", "10.1.0.7": "10.1.0.7/32", "10.1.0.7:80": "10.1.0.7/32:80/tcp",
		"fd00:1::/64": "fd00:1::/64", "[fd00:1::/64]:80/sctp": "[fd00:1::/64]:80/sctp", "FD00::7": "fd00::7/128",
		"": "", ":80": "", "app:": "", "app:0": "", "app:65536": "", "app:http": "", "app:80/dccp": "", "10.1.0.7/24": "", "my app": "", "a\x1bb": "",
		"meet.jitsi:80": "meet.jitsi:80/tcp", "10.1.0.300": "", "10.1.0": "",
		"[app]:80": "", "]fd00::7[:80": "", "::ffff:10.1.0.7": "",
	}
	for in, want := range tests {
		c, err := ParseCaller(in)
		if want == "" {
			if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "use a service, a network or a prefix") {
				t.Errorf("%q: %v, %v", in, c, err)
			}
			continue
		}
		if err != nil || CallerText(c) != want {
			t.Errorf("%q: %v, %v, want %s", in, c, err, want)
			continue
		}
		if again, err := ParseCaller(CallerText(c)); err != nil || CallerText(again) != want {
			t.Errorf("%q is read back as %v, %v", want, again, err)
		}
	}
}

func TestValidateAllowList(t *testing.T) {
	caller := func(from string, on uint32, protocol clusterpb.Port_Protocol) *clusterpb.Caller {
		return &clusterpb.Caller{From: from, Port: on, Protocol: protocol}
	}
	networks := []*clusterpb.AttachmentSpec{{Network: "back"}}
	for name, tt := range map[string]struct {
		networks []*clusterpb.AttachmentSpec
		callers  []*clusterpb.Caller
		want     string
	}{
		"valid":                   {networks, []*clusterpb.Caller{caller("app", 0, 0), caller("app", 80, 1), caller("10.0.0.0/8", 0, 0)}, ""},
		"network with a dot":      {[]*clusterpb.AttachmentSpec{{Network: "a.b"}}, []*clusterpb.Caller{caller("a.b", 0, 0)}, ""},
		"host name":               {networks, []*clusterpb.Caller{caller("example.com", 0, 0)}, "caller example.com is not one of the service's networks"},
		"without a network":       {nil, []*clusterpb.Caller{caller("app", 0, 0)}, "caller app is allowed, but the service is not attached to a network"},
		"duplicate":               {networks, []*clusterpb.Caller{caller("app", 80, 1), caller("app", 80, 1)}, "caller app:80/tcp is allowed twice"},
		"no name":                 {networks, []*clusterpb.Caller{caller("", 0, 0)}, `caller "": use`},
		"host bits":               {networks, []*clusterpb.Caller{caller("10.0.0.1/8", 0, 0)}, "caller 10.0.0.1/8: use 10.0.0.0/8"},
		"port without a protocol": {networks, []*clusterpb.Caller{caller("app", 80, 0)}, "caller app: port 80: use 1 to 65535 with a protocol, or neither"},
		"protocol without a port": {networks, []*clusterpb.Caller{caller("app", 0, 1)}, "caller app: port 0: use"},
		"port out of range":       {networks, []*clusterpb.Caller{caller("app", 65536, 1)}, "caller app: port 65536: use"},
		"too many":                {networks, make([]*clusterpb.Caller, 65), "65 allowed callers: at most 64"},
	} {
		s := valid()
		s.Task.Networks, s.AllowFrom = tt.networks, tt.callers
		err := ValidateService(s)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

func TestAdmits(t *testing.T) {
	db := &clusterpb.ServiceSpec{Name: "db", Task: &clusterpb.TaskSpec{Networks: []*clusterpb.AttachmentSpec{{Network: "back"}, {Network: "ops"}}}}
	back, addrs := &clusterpb.NetworkSpec{Name: "back"}, []string{"10.1.0.7", "fd01::7"}
	deny := &clusterpb.NetworkSpec{Name: "back", Options: map[string]string{"policy": "deny"}}
	for _, tt := range []struct {
		allow string
		in    *clusterpb.NetworkSpec
		by    string
		want  bool
	}{
		{"", back, "web", true},
		{"", deny, "web", false},
		{"", deny, "db", true},
		{"app", back, "web", false},
		{"Web", back, "web", true},
		{"web:6379", back, "web", true},
		{"web:6379/udp", back, "web", false},
		{"back", back, "web", true},
		{"ops", back, "web", false},
		{"ops", back, "ops", false}, // a service with the network's name
		{"10.1.0.0/24", back, "web", true},
		{"fd01::7", back, "web", true},
		{"10.2.0.0/24", back, "web", false},
	} {
		db.AllowFrom = nil
		if tt.allow != "" {
			c, err := ParseCaller(tt.allow)
			if err != nil {
				t.Fatal(err)
			}
			db.AllowFrom = []*clusterpb.Caller{c}
		}
		if got := Admits(db, tt.in, tt.by, addrs, port.TCP(6379)); got != tt.want {
			t.Errorf("db allows %q in %v: %s may call it: %t", tt.allow, tt.in, tt.by, got)
		}
	}
}
