// Package assets holds the dashboard's style sheet and scripts, and the browser
// libraries that third_party/update pins.
package assets

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"path"
	"sync"
)

//go:embed static third_party/*/* third_party/SHA256SUMS
var files embed.FS

// Version changes whenever a file changes. It is part of the asset URLs, so browsers can cache them
// indefinitely.
var Version = sync.OnceValue(func() string {
	own, _ := fs.Glob(files, "static/*") // the pattern is constant and valid
	sum := sha256.New()
	for _, name := range append(own, "third_party/SHA256SUMS") {
		content, _ := files.ReadFile(name) // reading an embedded file cannot fail
		sum.Write(content)
	}
	return hex.EncodeToString(sum.Sum(nil)[:6])
})

// Asset is a file for the browser.
type Asset struct {
	MediaType     string
	Content, Gzip []byte
}

// cache compresses each file only once, because any client may request assets without a session.
var cache = struct {
	sync.Mutex
	assets map[string]Asset
}{assets: map[string]Asset{}}

// Get returns a file, such as "static/style.css".
func Get(name string) (a Asset, ok bool) {
	cache.Lock()
	defer cache.Unlock()
	if a, ok = cache.assets[name]; ok {
		return a, true
	}
	content, err := files.ReadFile(name)
	if err != nil {
		return Asset{}, false
	}
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	_, _ = zip.Write(content) // writing to a buffer cannot fail
	_ = zip.Close()
	cache.assets[name] = Asset{mediaType(name), content, packed.Bytes()}
	return cache.assets[name], true
}

// mediaType avoids package mime, which depends on the host's MIME tables.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".css":
		return "text/css"
	case ".js", ".mjs":
		return "text/javascript"
	case ".svg":
		return "image/svg+xml"
	}
	return "text/plain"
}
