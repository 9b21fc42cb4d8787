package forward

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// frame is a raw message that is forwarded without decoding.
type frame struct{ data mem.BufferSlice }

// partsMarshaler is a message that shares parts of its encoding with other messages. The parts are immutable.
type partsMarshaler interface {
	MarshalParts() ([][]byte, error)
}

// Codec passes frames and shared encodings through, and delegates everything else to the protobuf codec. A forwarding
// server must be created with grpc.ForceServerCodecV2(Codec()).
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name)} }

type codec struct{ encoding.CodecV2 }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case *frame:
		m.data.Ref() // the transport frees sent buffers
		return m.data, nil
	case partsMarshaler:
		parts, err := m.MarshalParts()
		data := make(mem.BufferSlice, len(parts))
		for i, part := range parts {
			data[i] = mem.SliceBuffer(part)
		}
		return data, err
	}
	return c.CodecV2.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if f, ok := v.(*frame); ok {
		data.Ref() // retained until it is forwarded
		f.data = data
		return nil
	}
	return c.CodecV2.Unmarshal(data, v)
}
