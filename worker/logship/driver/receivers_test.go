package driver

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
)

// daemon runs a process until the test ends.
func daemon(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
}

// eventually polls another process until f returns nil.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for err := f(); err != nil; err = f() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// writeCertificate writes cert.pem and key.pem, which serve as CA, server and client.
func writeCertificate(t *testing.T, dir string, ip net.IP) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: "test"}, IPAddresses: []net.IP{ip}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	certDER, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	must(t, os.WriteFile(dir+"/cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), 0o600))
	must(t, os.WriteFile(dir+"/key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
}

// rsyslogConfig writes the fields that rsyslog has parsed into a file for each facility.
const rsyslogConfig = `
global(defaultNetstreamDriverCAFile="DIR/cert.pem" defaultNetstreamDriverCertFile="DIR/cert.pem" defaultNetstreamDriverKeyFile="DIR/key.pem")
module(load="imudp")
module(load="imptcp")
module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
module(load="imuxsock" sysSock.use="off")
input(type="imudp" address="HOST" port="5514")
input(type="imptcp" address="HOST" port="5514")
input(type="imptcp" path="DIR/stream")
input(type="imtcp" address="HOST" port="6514")
input(type="imuxsock" socket="DIR/dgram")
template(name="file" type="string" string="DIR/%syslogfacility-text%")
template(name="line" type="string" string="%syslogseverity-text% %timereported:::date-rfc3339% %hostname% %app-name% %structured-data% %msg%\n")
action(type="omfile" dynaFile="file" template="line")
`

func TestRsyslog(t *testing.T) {
	t.Parallel()
	needs.Root(t, "rsyslogd")
	needs.Programs(t, "rsyslogd")
	dir, pid := t.TempDir(), os.Getpid()
	host := net.IPv4(127, 128|byte(pid>>16), byte(pid>>8), byte(pid)) // an address that no other test uses
	fill := strings.NewReplacer("DIR", dir, "HOST", host.String()).Replace
	writeCertificate(t, dir, host)
	must(t, os.WriteFile(dir+"/config", []byte(fill(rsyslogConfig)), 0o600))
	daemon(t, "rsyslogd", "-n", "-iNONE", "-f", dir+"/config")

	const rfc5424 = `2026-01-02T12:00:00.123456Z node1 shop \[attrs@32473 a.team="x\\"\\]"]`
	for i, tt := range []struct{ options, header string }{
		{"tcp://HOST:5514", rfc5424},
		{"tcp+tls://HOST syslog-tls-ca-cert=DIR/cert.pem syslog-tls-cert=DIR/cert.pem syslog-tls-key=DIR/key.pem", rfc5424},
		{"unixgram://DIR/dgram", `\S+ \S+ shop - `},
		{"unix://DIR/stream syslog-format=rfc5424", `2026-01-02T12:00:00Z node1 shop \[.*]`},
		{"udp://HOST:5514", rfc5424},
		{"udp://HOST:5514 syslog-format=rfc3164", `\d+-01-\S+ node1 shop - `},
	} {
		facility := fmt.Sprint("local", i)
		d := open(t, "syslog syslog-facility=%s syslog-address=%s", facility, fill(tt.options))
		eventually(t, func() error { return d.Send(t.Context(), sample) })
		want := regexp.MustCompile(fmt.Sprintf("^info %[1]s hello\nerr %[1]s oo\n$", tt.header))
		eventually(t, func() error {
			if got, _ := os.ReadFile(filepath.Join(dir, facility)); !want.Match(got) {
				return fmt.Errorf("%s: rsyslog wrote\n%swant\n%s", tt.options, got, want)
			}
			return nil
		})
	}
	for options, want := range map[string]string{
		"tcp+tls://HOST": "unknown authority",
		"tcp+tls://HOST syslog-tls-ca-cert=/dev/zero": "not a PEM file",
		"udp://HOST:5515": "connection refused",
	} {
		d := open(t, "syslog syslog-address=%s", fill(options))
		eventually(t, func() error { // a busy kernel may report a closed UDP port late
			if got := fmt.Sprint(d.Send(t.Context(), sample)); !strings.Contains(got, want) {
				return fmt.Errorf("%s: got %s, want %s", options, got, want)
			}
			return nil
		})
	}
}

func TestJournald(t *testing.T) {
	t.Parallel()
	const program = "/lib/systemd/systemd-journald"
	needs.Root(t, "a mount namespace")
	needs.Programs(t, program, "journalctl", "unshare")
	// With a journal namespace, journald does not read the kernel log. The mounts protect the host's
	// journal.
	dir := t.TempDir()
	must(t, os.Mkdir(dir+"/etc", 0o755))
	must(t, os.WriteFile(dir+"/etc/machine-id", []byte(strings.Repeat("1", 32)+"\n"), 0o644))
	daemon(t, "unshare", "--mount", "sh", "-ec", `mount --bind $0 /run; mount --bind $0 /var/log; mount --bind $0/etc /etc; exec $1 test`, dir, program)

	d := open(t, "journald").(*journald)
	d.cfg.Address.Target = dir + "/systemd/journal.test/socket"
	eventually(t, func() error { return d.Send(t.Context(), sample) })
	var got map[string]string
	eventually(t, func() error {
		out, err := exec.Command("journalctl", "--file", dir+"/journal/*/*.journal", "--output=json", "--identifier=shop", "--priority=err").Output()
		return errors.Join(err, json.Unmarshal(out, &got))
	})
	maps.DeleteFunc(got, func(name, _ string) bool { return name[0] == '_' }) // journald's own
	equal(t, got, map[string]string{
		"MESSAGE": "oo", "PRIORITY": "3", "SYSLOG_IDENTIFIER": "shop", "SYSLOG_TIMESTAMP": "2026-01-02T12:00:00.123456789Z",
		"CONTAINER_ID": "t1", "CONTAINER_ID_FULL": "t1", "CONTAINER_NAME": "web.1.t1", "CONTAINER_TAG": "shop",
		"IMAGE_NAME": "nginx", "SERVICE_NAME": "web", "A_TEAM": `x"]`,
		"CONTAINER_PARTIAL_ID": "p", "CONTAINER_PARTIAL_ORDINAL": "1", "CONTAINER_PARTIAL_LAST": "false", "CONTAINER_PARTIAL_MESSAGE": "true",
	})
}
