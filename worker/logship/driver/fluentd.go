package driver

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/muster/muster/proto/logdriver"
)

// maxAck is the size of the largest acknowledgment, in bytes.
const maxAck = 1 << 10

// fluentd sends Docker's records in the "Forward" mode of Fluentd's Forward
// Protocol v1: [tag, [[time, record], ...], options].
type fluentd struct {
	socket
	src     Source
	msgpack codec.MsgpackHandle
}

func newFluentd(cfg logdriver.Config, src Source) *fluentd {
	return &fluentd{socket: socket{cfg: cfg}, src: src, msgpack: codec.MsgpackHandle{WriteExt: true}}
}

// Send implements Driver.
func (f *fluentd) Send(ctx context.Context, lines []Line) error {
	entries := make([]any, len(lines))
	for i, l := range lines {
		entries[i] = []any{f.eventTime(l.At), f.record(l)}
	}
	options := make(map[string]string)
	if f.cfg.RequestAck {
		options["chunk"] = rand.Text()
	}
	var message []byte
	if err := codec.NewEncoderBytes(&message, &f.msgpack).Encode([]any{f.src.tag(), entries, options}); err != nil {
		return err
	}
	if !f.cfg.RequestAck {
		return f.write(ctx, message)
	}
	return f.use(ctx, func() error {
		if _, err := f.conn.Write(message); err != nil {
			return err
		}
		return f.awaitAck(options["chunk"])
	})
}

func (f *fluentd) awaitAck(chunk string) error {
	var response struct {
		Ack string `codec:"ack"`
	}
	if err := codec.NewDecoder(io.LimitReader(f.conn, maxAck), &f.msgpack).Decode(&response); err != nil {
		return fmt.Errorf("no acknowledgement: %w", err)
	}
	if response.Ack != chunk {
		return errors.New("the receiver acknowledged another chunk")
	}
	return nil
}

// eventTime encodes t as whole seconds. With the SubSecond option, it encodes t as msgpack extension type
// 0, which holds seconds and nanoseconds.
func (f *fluentd) eventTime(t time.Time) any {
	if !f.cfg.SubSecond {
		return uint64(t.Unix())
	}
	return &codec.RawExt{Tag: 0, Data: binary.BigEndian.AppendUint64(nil, uint64(t.Unix())<<32|uint64(t.Nanosecond()))}
}

func (f *fluentd) record(l Line) map[string]string {
	r := maps.Collect(maps.All(f.src.Attrs))
	r["container_id"], r["container_name"] = f.src.ID, "/"+f.src.Name
	r["source"], r["log"] = l.stream(), string(l.Text)
	if p := l.Piece; p != nil {
		r["partial_message"], r["partial_id"] = "true", p.ID
		r["partial_ordinal"], r["partial_last"] = strconv.Itoa(p.Ordinal), strconv.FormatBool(p.Last)
	}
	return r
}
