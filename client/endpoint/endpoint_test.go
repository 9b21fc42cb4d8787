package endpoint

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/sshconn"
)

func TestParse(t *testing.T) {
	tests := map[string]string{
		"unix:///run/muster/muster.sock": "unix:///run/muster/muster.sock",
		"tcp://192.0.2.1":                "tcp://192.0.2.1:2377",
		"tcp://192.0.2.1:2400":           "tcp://192.0.2.1:2400",
		"tcp://manager.example.com":      "tcp://manager.example.com:2377",
		"tcp://[2001:db8::1]:2400":       "tcp://[2001:db8::1]:2400",
		"tcp://[2001:db8::1]":            "tcp://[2001:db8::1]:2377",
		"tcp://2001:db8::1":              "tcp://[2001:db8::1]:2377",
	}
	for in, want := range tests {
		if got, err := Parse(in); err != nil || got.String() != want {
			t.Errorf("Parse(%q) = %s, %v, want %s", in, got, err, want)
		}
	}
	for _, in := range []string{"", "192.0.2.1", "unix://", "unix://relative", "tcp://", "tcp://:2377", "tcp://a:0", "tcp://a:b", "tcp://a/b", "tcp://a:1:2", "http://a"} {
		if got, err := Parse(in); !errors.Is(err, errSyntax) {
			t.Errorf("Parse(%q) = %s, %v, want an error", in, got, err)
		}
	}
}

var hostile = []string{
	"", "-oProxyCommand=id", "me@-oProxyCommand=id", "-l@host", "host:-1", "host:0", "host:65536", "me:password@host",
	"host/a;id", "host/$(id)", "host/a b", "`id`", "a%h", "host\n", "host?a=b", "[-x]", "a'b@host",
}

func sshArgs(addr string) ([]string, bool) {
	target, ok := sshconn.Parse(addr)
	return target.Args(target.DaemonCommand()...), ok
}

func TestSSHArguments(t *testing.T) {
	for addr, want := range map[string]string{
		"m1":                     "=10 -- m1 muster --host unix:///run/muster/muster.sock system dial-stdio",
		"m1/":                    "=10 -- m1 muster --host unix:///run/muster/muster.sock system dial-stdio",
		"me@m1?sudo":             "-- m1 sudo -S -p muster-sudo%%password: env PATH=/usr/local/bin:/usr/bin muster --host unix:///run/muster/muster.sock system dial-stdio",
		"me@corp@[::1]:22/tmp/s": "=10 -l me@corp -p 22 -- ::1 muster --host unix:///tmp/s system dial-stdio",
	} {
		if args, ok := sshArgs(addr); !ok || !strings.HasSuffix(strings.Join(args, " "), want) {
			t.Errorf("%s: %q, want ...%s", addr, args, want)
		}
	}
	if args, _ := sshArgs("m1"); !strings.Contains(strings.Join(args, " "), "-a -x -o ClearAllForwardings=yes") {
		t.Errorf("%q would forward the agent, X11 and ports to a host that a context names", args)
	}
	for _, addr := range hostile {
		if _, err := Parse("ssh://" + addr); err == nil {
			t.Errorf("ssh://%q is accepted", addr)
		}
	}
}

func TestSSHFailure(t *testing.T) {
	for script, want := range map[string]string{
		"echo Permission denied >&2; exit 255": "exit status 255: Permission denied",
		"echo Welcome; read line":              "silence its start-up files",

		`echo 'Please login as the user "ubuntu" rather than the user "root".'; read line`: "log in as ubuntu",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		if _, err := DialSSH(t.Context(), "m1"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", script, err, want)
		}
	}
}

// TestSSHCarriesData uses an ssh that echoes more data than a pipe buffers.
func TestSSHCarriesData(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\nprintf '\\0'; exec cat"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	conn, err := DialSSH(t.Context(), "m1")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	sent := strings.Repeat("data", 1<<18)
	go func() { _, _ = io.WriteString(conn, sent) }()
	got := make([]byte, 1+len(sent))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != "\x00"+sent {
		t.Fatalf("the echo differs: %v", err)
	}
	_ = conn.SetDeadline(time.Now())
	if _, err := conn.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a read after the deadline returned %v", err)
	}
}

func FuzzParse(f *testing.F) {
	for _, addr := range append(hostile, "me@m1:22/s", "[::1]") {
		f.Add("ssh://" + addr)
		f.Add("tcp://" + addr)
	}
	f.Fuzz(func(t *testing.T, s string) {
		e, err := Parse(s)
		if err != nil {
			return
		}
		if again, err := Parse(e.String()); err != nil || again != e {
			t.Errorf("%q reads back as %q, %v", e, again, err)
		}
		args, ok := sshArgs(e.Addr)
		if !ok {
			return
		}
		for _, arg := range args {
			ours := slices.Contains([]string{"-T", "-a", "-x", "-o", "-l", "-p", "-S", "--", "--host"}, arg)
			if !ours && arg[0] == '-' || strings.ContainsAny(arg, " \t\n;&|$`'\"\\<>()*?%!~") {
				t.Errorf("%q gives ssh the argument %q", s, arg)
			}
		}
	})
}
