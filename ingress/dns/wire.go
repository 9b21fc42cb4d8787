package dns

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/dns/upstream"
)

// Format is the version of the protocol between the daemon and the resolver. New fields do not change it. If ignoring a
// new field would be harmful, the resolver announces its support for that field in its hello message.
const Format = 1

// maxFrame is the maximum message size. An update with 10,000 clients uses a tenth of it.
const maxFrame = 64 << 20

// hello is the resolver's first message.
type hello struct {
	Format int `json:"format"`
	Pid    int `json:"pid"`
	// Keeps is set if the resolver supports names.Update.Keep. The table has two sources, the cluster and standalone
	// containers. On a complete update from one source, an older resolver would drop the entries of the other source,
	// and close the sockets of that source's clients.
	Keeps bool `json:"keeps,omitempty"`
}

// check rejects a resolver that would misinterpret updates. A rejected resolver serves its last table until it is
// replaced.
func (h hello) check() error {
	switch {
	case h.Format != Format:
		return fmt.Errorf("the resolver (process %d) uses format %d, but this daemon uses %d: it will be replaced", h.Pid, h.Format, Format)
	case !h.Keeps:
		return fmt.Errorf("the resolver (process %d) is from an earlier release: it will be replaced", h.Pid)
	}
	return nil
}

// status is the message that a resolver sends after each update, and also whenever its content changes. In the other
// direction, the daemon sends only names.Update.
type status struct {
	Index uint64 `json:"index"`
	// Updates counts the applied updates on this connection. A multi-part update counts as one.
	Updates uint64 `json:"updates"`
	// Trouble maps each client that cannot query to its error.
	Trouble map[string]string `json:"trouble,omitempty"`
	Outage  upstream.Outage   `json:"outage,omitzero"`
	Stats   Stats             `json:"stats,omitzero"`
}

// partSize is the maximum number of services in one part of an update. It limits the temporary
// memory needed for decoding.
const partSize = 500

// splitUpdate splits an update into parts. The clients are in the first part, so that they can send queries
// before the table is complete. Those queries wait for the table.
func splitUpdate(u *names.Update) []*names.Update {
	if len(u.Services) <= partSize {
		return []*names.Update{u}
	}
	head := *u
	head.Services, head.More = nil, true
	all := []*names.Update{&head}
	for services := range slices.Chunk(u.Services, partSize) {
		all = append(all, &names.Update{Index: u.Index, More: true, Services: services})
	}
	all[len(all)-1].More = u.More
	return all
}

// write writes a message as a 4-byte length followed by JSON.
func write(w io.Writer, message any) error {
	raw, err := json.Marshal(message)
	if err != nil {
		return fmt.Errorf("write message: %w", err)
	}
	if len(raw) > maxFrame {
		return fmt.Errorf("write message: %d bytes exceed the limit of %d", len(raw), maxFrame)
	}
	if _, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(raw))), raw...)); err != nil {
		return fmt.Errorf("write message: %w", err)
	}
	return nil
}

// read decodes one message into message, which must be a pointer.
func read(r io.Reader, message any) error {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return fmt.Errorf("read message: %w", err)
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > maxFrame {
		return fmt.Errorf("read message: %d bytes exceed the limit of %d", n, maxFrame)
	}
	if err := json.NewDecoder(io.LimitReader(r, int64(n))).Decode(message); err != nil {
		return fmt.Errorf("read message: %w", err)
	}
	return nil
}
