package driver

import (
	"context"
	"encoding/binary"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/logdriver"
)

// maxFieldName is the longest name of a field that journald accepts.
const maxFieldName = 64

// journald sends the same fields as Docker, using https://systemd.io/JOURNAL_NATIVE_PROTOCOL. go-systemd is not used,
// because its writes cannot be canceled when journald hangs.
type journald struct {
	socket
	fields map[string]string // common to all entries
}

func newJournald(cfg logdriver.Config, src Source) *journald {
	fields := make(map[string]string)
	for name, value := range src.Attrs {
		if name = fieldName(name); name != "" {
			fields[name] = value
		}
	}
	maps.Copy(fields, map[string]string{
		"CONTAINER_ID": id.Short(src.ID), "CONTAINER_ID_FULL": src.ID, "CONTAINER_NAME": src.Name,
		"CONTAINER_TAG": src.tag(), "SYSLOG_IDENTIFIER": src.tag(), "IMAGE_NAME": src.Image, "SERVICE_NAME": src.Service,
	})
	return &journald{socket: socket{cfg: cfg}, fields: fields}
}

// Send implements Driver.
func (j *journald) Send(ctx context.Context, lines []Line) error {
	entries := make([][]byte, len(lines))
	for i, l := range lines {
		entries[i] = j.entry(l)
	}
	return j.write(ctx, entries...)
}

func (j *journald) entry(l Line) (b []byte) {
	fields := maps.Clone(j.fields)
	fields["MESSAGE"] = string(l.Text)
	fields["PRIORITY"] = strconv.Itoa(l.severity())
	fields["SYSLOG_TIMESTAMP"] = l.At.UTC().Format(time.RFC3339Nano)
	if p := l.Piece; p != nil {
		fields["CONTAINER_PARTIAL_ID"] = p.ID
		fields["CONTAINER_PARTIAL_ORDINAL"] = strconv.Itoa(p.Ordinal)
		fields["CONTAINER_PARTIAL_LAST"] = strconv.FormatBool(p.Last)
	}
	if l.continued() {
		fields["CONTAINER_PARTIAL_MESSAGE"] = "true"
	}
	for name, value := range fields { // in the binary-safe format
		b = append(append(b, name...), '\n')
		b = binary.LittleEndian.AppendUint64(b, uint64(len(value)))
		b = append(append(b, value...), '\n')
	}
	return b
}

// fieldName converts s to a name of uppercase letters, digits and underscores that starts with a
// letter.
func fieldName(s string) string {
	s = strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(s))
	s = strings.TrimLeft(s, "_0123456789")
	return s[:min(len(s), maxFieldName)]
}
