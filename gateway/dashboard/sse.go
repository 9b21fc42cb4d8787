package dashboard

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
)

// eventWriter writes server-sent events. Each event's data is a JSON string, so a newline in the content cannot
// terminate the event early.
type eventWriter struct {
	control *http.ResponseController
	body    io.Writer
	zip     *gzip.Writer // same as body if compression is on
	shown   []byte       // the page last sent
}

func newEventWriter(w http.ResponseWriter, r *http.Request) *eventWriter {
	w.Header().Set("Content-Type", eventStreamType)
	e := &eventWriter{control: http.NewResponseController(w), body: w}
	if useGzip(w, r) {
		e.zip = gzip.NewWriter(w)
		e.body = e.zip
	}
	return e
}

// sendPage sends the event "page" if the content has changed, and "same" if not. If the page cannot be rendered or has
// a server error, for example because the cluster is not responding, it sends "stale" with the reason, and the browser
// keeps its current content.
func (e *eventWriter) sendPage(p *ui.Page) error {
	html, err := p.Main()
	switch {
	case err != nil || statusOf(p.Err) >= http.StatusInternalServerError:
		return e.send("stale", ui.Message(cmp.Or(err, p.Err)))
	case bytes.Equal(html, e.shown):
		return e.send("same", "")
	}
	e.shown = html
	return e.send("page", string(html))
}

func (e *eventWriter) send(name, data string) error {
	if err := e.control.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	message := bytes.NewBufferString("event: " + name + "\ndata: ")
	encoder := json.NewEncoder(message)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(data); err != nil {
		return err
	}
	message.WriteByte('\n')
	if _, err := message.WriteTo(e.body); err != nil {
		return err
	}
	if e.zip != nil {
		if err := e.zip.Flush(); err != nil {
			return err
		}
	}
	return e.control.Flush()
}

func (e *eventWriter) close() {
	if e.zip != nil {
		_ = e.zip.Close() // the client may have disconnected
	}
}
