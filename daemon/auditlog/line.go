package auditlog

import (
	"bytes"
	"encoding/json"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	auditpb "github.com/muster/muster/proto/audit/v1"
)

// maxLine is the maximum line size in bytes. Every record that has passed through audit.Bound is
// smaller.
const maxLine = 512 << 10

// encode returns a record as one line of JSON.
func encode(r *auditpb.Record) ([]byte, error) {
	data, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(r)
	if err != nil {
		return nil, err
	}
	var line bytes.Buffer
	err = json.Compact(&line, data) // normalize the white space, which protojson deliberately varies
	line.WriteByte('\n')
	return line.Bytes(), err
}

// decode returns the record of a line, or nil if the line is damaged.
func decode(line []byte) *auditpb.Record {
	r := new(auditpb.Record)
	if len(line) > maxLine || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(line, r) != nil || r.GetTime() == nil || r.GetId() == "" {
		return nil
	}
	return r
}

// timeOf returns the time of a line without decoding the rest, if time is the first field.
func timeOf(line []byte) (t time.Time, ok bool) {
	rest, ok := bytes.CutPrefix(line, []byte(`{"time":"`))
	stamp, _, _ := bytes.Cut(rest, []byte(`"`))
	ok = ok && t.UnmarshalText(stamp) == nil
	return t, ok
}
