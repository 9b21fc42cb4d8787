package dashboard

import (
	"compress/gzip"
	"io"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/dashboard/assets"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
)

const htmlType = "text/html; charset=utf-8"

// useGzip reports whether the client accepts gzip, and if so declares it in the response.
func useGzip(w http.ResponseWriter, r *http.Request) bool {
	w.Header().Set("Vary", "Accept-Encoding")
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return false
	}
	w.Header().Set("Content-Encoding", "gzip")
	return true
}

// writeHTML ignores write errors, which only mean that the client has disconnected.
func writeHTML(w http.ResponseWriter, r *http.Request, status int, html []byte) {
	w.Header().Set("Content-Type", htmlType)
	var body io.Writer = w
	if useGzip(w, r) {
		zip := gzip.NewWriter(w)
		defer zip.Close()
		body = zip
	}
	w.WriteHeader(status)
	_, _ = body.Write(html)
}

// writePage sends a page, or its fragment in response to a form.
func writePage(w http.ResponseWriter, r *http.Request, p *ui.Page) {
	render := p.Document
	if r.Method == http.MethodPost {
		render = p.Fragment
	}
	html, err := render()
	if err != nil {
		writeRejection(w, r, http.StatusInternalServerError, ui.Message(err))
		return
	}
	writeHTML(w, r, statusOf(p.Err), html)
}

// writeNotice sends a notice page uncompressed, because the compressed size could leak the secrets in it.
func writeNotice(w http.ResponseWriter, status int, notice ui.Notice) {
	w.Header().Set("Content-Type", htmlType)
	w.WriteHeader(status)
	_ = notice.Write(w) // fails only if the client has disconnected
}

// writeRejection sends the reason for rejecting a request: as plain text to a script, or as a page to a
// user.
func writeRejection(w http.ResponseWriter, r *http.Request, status int, reason string) {
	if isWrite(r) {
		http.Error(w, reason, status)
		return
	}
	writeNotice(w, status, ui.Notice{Text: reason, Failed: true, Continue: "/"})
}

// writeDenied rejects a request for which the user has no permission. A page keeps its navigation.
func writeDenied(w http.ResponseWriter, r *http.Request, req *ui.Request, denied error) {
	if !isWrite(r) {
		if html, err := deniedPage(req, denied).Document(); err == nil {
			writeHTML(w, r, http.StatusForbidden, html)
			return
		}
	}
	writeRejection(w, r, http.StatusForbidden, ui.Message(denied))
}

func deniedPage(req *ui.Request, denied error) *ui.Page {
	return &ui.Page{Request: req, Subject: &ui.Subject{Title: "Permission denied"}, Err: denied}
}

func statusOf(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errdefs.IsUnauthorized(err), errdefs.IsPermissionDenied(err):
		return http.StatusForbidden
	case errdefs.IsNotFound(err):
		return http.StatusNotFound
	case errdefs.IsInvalidArgument(err), errdefs.IsOutOfRange(err):
		return http.StatusBadRequest
	case errdefs.IsConflict(err), errdefs.IsFailedPrecondition(err), errdefs.IsAlreadyExists(err):
		return http.StatusConflict
	}
	return http.StatusBadGateway
}

func serveAsset(w http.ResponseWriter, r *http.Request) {
	asset, ok := assets.Get(r.PathValue("file"))
	if !ok || r.PathValue("version") != assets.Version() {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	w.Header().Set("Content-Type", asset.MediaType)
	content := asset.Content
	if useGzip(w, r) {
		content = asset.Gzip
	}
	_, _ = w.Write(content) // fails only if the client has disconnected
}
