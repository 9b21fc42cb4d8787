package images

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/moby/moby/api/types/jsonstream"

	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// nextProgressFunc returns a node's next progress report for a transfer, and io.EOF after the last.
type nextProgressFunc func() (*controlpb.ImageProgress, error)

func progressOf[R interface {
	GetProgress() *controlpb.ImageProgress
}](recv func() (R, error)) nextProgressFunc {
	return func() (*controlpb.ImageProgress, error) {
		r, err := recv()
		return r.GetProgress(), err
	}
}

// relay sends the messages for each of a transfer's reports to the client.
func relay(c *rest.Call, next nextProgressFunc, messages func(*controlpb.ImageProgress) []jsonstream.Message) error {
	for {
		p, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, m := range messages(p) {
			if err := c.Progress(m); err != nil {
				return err
			}
		}
	}
}

// layerDisplay converts the reports of a pull or push to Docker's lines, one for each layer.
type layerDisplay struct {
	header jsonstream.Message
	// These are the status texts of a layer, in order. The "sent" text is optional. A skipped layer shows only the
	// "skipped" text.
	start, running, sent, finished, skipped string
	// shown has the byte count that was last shown for each layer. It is nil until the header is sent.
	shown map[string]int64
}

// update returns the lines that have changed. It returns no lines until bytes are transferred, because the first line
// starts the response. Until then, a missing or denied image can still be reported with an HTTP error status.
func (d *layerDisplay) update(p *controlpb.ImageProgress) (messages []jsonstream.Message) {
	last := len(p.GetImages()) > 0
	if d.shown == nil {
		if p.GetDoneBytes() == 0 && !last {
			return nil
		}
		messages, d.shown = append(messages, d.header), make(map[string]int64)
	}
	for _, l := range p.GetLayers() {
		_, hex, _ := strings.Cut(l.GetDigest(), ":")
		line := func(status string, progress *jsonstream.Progress) {
			messages = append(messages, jsonstream.Message{ID: fmt.Sprintf("%.12s", hex), Status: status, Progress: progress})
		}
		done, before := l.GetDoneBytes(), d.shown[l.GetDigest()]
		if done > 0 && before == 0 {
			line(d.start, nil)
		}
		switch d.shown[l.GetDigest()] = done; {
		case done == before:
		case done == l.GetTotalBytes() && d.sent != "":
			line(d.sent, nil)
		default:
			line(d.running, &jsonstream.Progress{Current: done, Total: l.GetTotalBytes()})
		}
		if last && done > 0 {
			line(d.finished, nil)
		} else if last {
			line(d.skipped, nil)
		}
	}
	return messages
}
