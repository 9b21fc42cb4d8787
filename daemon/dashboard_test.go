package daemon

import (
	"strings"
	"testing"
)

func TestDashboardAddress(t *testing.T) {
	for config, want := range map[DashboardConfig]string{
		{Addr: ":2378"}: "0.0.0.0:2378",
		{Addr: "[::1]:1", CertFile: "c", KeyFile: "k"}: "[::1]:1",
		{Addr: "2378"}:                "use [IP]:PORT",
		{Addr: ":0"}:                  "use [IP]:PORT",
		{Addr: "example.org:1"}:       "use [IP]:PORT",
		{Addr: ":1", CertFile: "c"}:   "must be used together",
		{CertFile: "c", KeyFile: "k"}: "must be used together",
	} {
		addr, err := config.address()
		got := addr.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%+v: %s, want %s", config, got, want)
		}
	}
}
