package driver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/proto/logdriver"
)

// Lengths of fields in RFC 5424, section 6.
const (
	maxHostname = 255
	maxAppName  = 48
	maxName     = 32 // MSGID and PARAM-NAME
)

// attrsID is the SD-ID of the structured data. muster has no enterprise number of its own, so it uses the
// one that RFC 5612 reserves.
const attrsID = "attrs@32473"

// syslog writes messages as <PRIORITY>VERSION TIME HEADER TEXT.
type syslog struct {
	socket
	version, timeLayout, header string
	zone                        *time.Location
	// counted puts the length before each message (RFC 5425) instead of a newline after it.
	counted bool
}

func newSyslog(cfg logdriver.Config, src Source) *syslog {
	s := &syslog{socket: socket{cfg: cfg}, timeLayout: time.Stamp, zone: time.Local}
	host, tag := syslogName(src.Node, maxHostname, ""), syslogName(src.tag(), maxAppName, "")
	switch {
	case cfg.Format == "" && strings.HasPrefix(cfg.Address.Network, "unix"):
		s.header = tag + ":" // as syslog(3) writes it; local daemons parse nothing else by default
	case cfg.Format == logdriver.RFC3164:
		s.header = host + " " + tag + ":"
	default:
		s.version, s.timeLayout, s.zone, s.counted = "1 ", "2006-01-02T15:04:05.000000Z07:00", time.UTC, cfg.Address.TLS
		if cfg.Format == logdriver.RFC5424 {
			s.timeLayout = time.RFC3339
		}
		s.header = fmt.Sprintf("%s %s - %s %s", host, tag, syslogName(tag, maxName, ""), structuredData(src.Attrs))
	}
	return s
}

// Send implements Driver.
func (s *syslog) Send(ctx context.Context, lines []Line) error {
	messages := make([][]byte, len(lines))
	for i, l := range lines {
		m := fmt.Appendf(nil, "<%d>%s%s %s %s", s.cfg.Facility<<3|l.severity(), s.version, l.At.In(s.zone).Format(s.timeLayout), s.header, l.Text)
		switch {
		case s.counted:
			m = fmt.Appendf(nil, "%d %s", len(m), m)
		case !s.datagrams():
			m = append(m, '\n')
		}
		messages[i] = m
	}
	return s.write(ctx, messages...)
}

// syslogName converts s to printable ASCII and truncates it to the given limit. Characters that appear in
// the forbidden string are replaced.
func syslogName(s string, limit int, forbidden string) string {
	s = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' || strings.ContainsRune(forbidden, r) {
			return '_'
		}
		return r
	}, s)
	return cmp.Or(s[:min(len(s), limit)], "-")
}

func structuredData(attrs map[string]string) string {
	if len(attrs) == 0 {
		return "-"
	}
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, `]`, `\]`, "\n", " ")
	parts := []string{attrsID}
	for _, name := range slices.Sorted(maps.Keys(attrs)) {
		parts = append(parts, syslogName(name, maxName, `="]`)+`="`+escape.Replace(attrs[name])+`"`)
	}
	return "[" + strings.Join(parts, " ") + "]"
}
