package dashboard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
)

func TestSelfSignedCertificateIsReusedUntilRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{StateDir: t.TempDir(), Hostname: "m1"}
		start := func() string { return newServer(t, "192.0.2.1:1", cfg).Link(session.Viewer, "").GetFingerprint() }
		first := start()
		if start() != first {
			t.Error("a restart changes the certificate")
		}
		time.Sleep(selfSignedLifetime / 2)
		if start() == first {
			t.Error("an old certificate is not renewed")
		}
	})
}

func TestConfiguredCertificateIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "given.pem")
		issue := func(name string) {
			if _, err := selfSigned(file, name); err != nil {
				t.Fatal(err)
			}
		}
		issue("old.example")
		s := newServer(t, "127.0.0.1:1", Config{CertFile: file, KeyFile: file})
		expect := func(name string) {
			time.Sleep(reloadInterval)
			if link := s.Link(session.Viewer, "").GetUrl(); !strings.HasPrefix(link, "https://"+name+":1/") || !s.isOwnHost(name) || s.isOwnHost("other.example") {
				t.Errorf("the link is %s, want %s and no other name", link, name)
			}
		}
		if err := os.Truncate(file, 100); err != nil {
			t.Fatal(err)
		}
		expect("old.example")
		issue("new.example")
		expect("new.example")
	})
}
