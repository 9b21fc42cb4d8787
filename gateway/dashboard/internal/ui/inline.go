package ui

import (
	"crypto/sha256"
	"encoding/base64"
	"html/template"
	"path"

	"github.com/muster/muster/gateway/dashboard/assets"
)

// inline returns an element with the content of a style sheet, a script or an SVG image. Pages embed the assets that
// the first paint needs, so that painting does not wait for another request.
func inline(name string) template.HTML {
	asset, _ := assets.Get(name)
	html := string(asset.Content)
	switch path.Ext(name) {
	case ".css":
		html = "<style>" + html + "</style>"
	case ".js":
		html = "<script>" + html + "</script>"
	}
	return template.HTML(html) //nolint:gosec // the assets are part of the binary
}

// HashSource returns the source expression with which a content policy permits an embedded asset.
func HashSource(name string) string {
	asset, _ := assets.Get(name)
	sum := sha256.Sum256(asset.Content)
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
