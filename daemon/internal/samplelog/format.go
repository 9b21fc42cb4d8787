package samplelog

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// A file is a sequence of frames, one for each record. All numbers in a payload are uvarints.
//
//	frame:   payload length (4 bytes), CRC-32 of the payload (4 bytes), payload
//	payload: Unix minute, seconds, seconds of routes, number of new subjects, (length, subject)..., row...
//	row:     index of the subject in the file, bit mask of the values that are not zero, those values
const headerBytes = 8

// record is the samples of up to a minute.
type record struct {
	span
	rows []row
}

// span is the time that a record covers.
type span struct {
	minute time.Time
	// routeSeconds is less than seconds if the proxy's counts are missing.
	seconds, routeSeconds uint64
}

type row struct {
	subject *samplespb.Subject
	values  values
}

// encoder encodes the records of one file.
type encoder struct {
	indexes map[samples.Key]uint64
}

func (e *encoder) appendFrame(b []byte, r record) []byte {
	if e.indexes == nil {
		e.indexes = make(map[samples.Key]uint64)
	}
	var subjects, rows []byte
	known := len(e.indexes)
	for _, row := range r.rows {
		key := samples.KeyOf(row.subject)
		if _, isKnown := e.indexes[key]; !isKnown {
			data, err := proto.Marshal(row.subject)
			if err != nil {
				continue // its name is not UTF-8
			}
			e.indexes[key] = uint64(len(e.indexes))
			subjects = append(binary.AppendUvarint(subjects, uint64(len(data))), data...)
		}
		rows = appendValues(binary.AppendUvarint(rows, e.indexes[key]), row.values)
	}
	var payload []byte
	for _, n := range []uint64{uint64(r.minute.Unix() / 60), r.seconds, r.routeSeconds, uint64(len(e.indexes) - known)} {
		payload = binary.AppendUvarint(payload, n)
	}
	payload = append(append(payload, subjects...), rows...)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(payload)))
	b = binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(payload))
	return append(b, payload...)
}

func appendValues(b []byte, v values) []byte {
	var mask uint64
	for i, n := range v {
		if n != 0 {
			mask |= 1 << i
		}
	}
	b = binary.AppendUvarint(b, mask)
	for _, n := range v {
		if n != 0 {
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

// visitor receives the content of a file.
type visitor interface {
	// subject is called for each subject, in the order of their indexes.
	subject(s *samplespb.Subject)
	// record starts a record, and reports whether its rows are needed.
	record(s span) bool
	// row has routeWidth values, which are valid only during the call.
	row(subject int, v values)
}

// decode passes a file's content to a visitor, up to the first damaged frame. The later frames are unusable, because they
// may refer to that frame's subjects.
func decode(data []byte, v visitor) {
	d := decoder{visitor: v}
	for len(data) >= headerBytes && !d.failed {
		length, sum := uint64(binary.LittleEndian.Uint32(data)), binary.LittleEndian.Uint32(data[4:])
		if data = data[headerBytes:]; length > uint64(len(data)) || crc32.ChecksumIEEE(data[:length]) != sum {
			return
		}
		d.rest, data = data[:length], data[length:]
		d.payload()
	}
}

type decoder struct {
	visitor  visitor
	rest     []byte
	subjects uint64
	failed   bool
	values   [64]uint64 // one for each bit of a mask
}

func (d *decoder) uvarint() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) payload() {
	minute, seconds, routeSeconds := d.uvarint(), d.uvarint(), d.uvarint()
	for n := d.uvarint(); n > 0 && !d.failed; n-- {
		d.subject()
	}
	if d.failed || !d.visitor.record(span{time.Unix(int64(minute)*60, 0), seconds, routeSeconds}) {
		return
	}
	for len(d.rest) > 0 && !d.failed {
		d.row()
	}
}

func (d *decoder) subject() {
	length, s := d.uvarint(), new(samplespb.Subject)
	if d.failed || length > uint64(len(d.rest)) || proto.Unmarshal(d.rest[:length], s) != nil {
		d.failed = true
		return
	}
	d.rest = d.rest[length:]
	d.subjects++
	d.visitor.subject(s)
}

func (d *decoder) row() {
	index, v := d.uvarint(), d.values[:routeWidth]
	clear(v)
	for mask := d.uvarint(); mask != 0; mask &= mask - 1 {
		d.values[bits.TrailingZeros64(mask)] = d.uvarint()
	}
	if d.failed = d.failed || index >= d.subjects; !d.failed {
		d.visitor.row(int(index), v)
	}
}
