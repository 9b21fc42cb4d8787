package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// cluster is a set of nodes that store one blob. Each node has a read behavior: "ok", "away", "busy",
// "hangs", "falls silent" (hangs halfway), "lacks it", "weak" (fails halfway), "short" (returns EOF
// halfway), "cut" (reports half the blob as its full size) or "forged" (returns other content).
type cluster struct {
	blob      []byte
	nodes     map[string]string
	requested []string // ADDR@OFFSET
	open      int
}

func (c *cluster) FetchBlob(ctx context.Context, addr, _ string, offset int64) (io.ReadCloser, int64, error) {
	c.requested = append(c.requested, fmt.Sprint(addr, "@", offset))
	content := c.blob
	switch c.nodes[addr] {
	case "away":
		return nil, 0, errdefs.ErrUnavailable
	case "hangs":
		<-ctx.Done()
		return nil, 0, ctx.Err()
	case "lacks it":
		return nil, 0, errdefs.ErrNotFound
	case "forged":
		content = bytes.ToUpper(c.blob)
	case "cut":
		content = content[:len(content)/2]
	}
	rest := io.Reader(bytes.NewReader(content[offset:]))
	half := io.LimitReader(rest, int64(len(c.blob))/2)
	switch c.nodes[addr] {
	case "weak":
		rest = io.MultiReader(half, iotest.ErrReader(errors.New("connection reset")))
	case "busy":
		rest = io.MultiReader(new(queuedBody), rest)
	case "short":
		rest = half
	case "falls silent":
		rest = io.MultiReader(half, hangingBody{ctx})
	}
	c.open++
	return &closer{rest, func() { c.open-- }}, int64(len(content)), nil
}

// hangingBody is the response body of a node that hangs.
type hangingBody struct{ ctx context.Context }

func (s hangingBody) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

// queuedBody is the start of a response from a node that queues the transfer.
type queuedBody struct{ reads int }

func (q *queuedBody) Read([]byte) (int, error) {
	if q.reads++; q.reads > 3 {
		return 0, io.EOF
	}
	return 0, nil
}

type closer struct {
	io.Reader
	closed func()
}

func (c *closer) Close() error { c.closed(); return nil }

// newPeerCluster returns nodes n0, n1 … with the given behaviors, and a resolver that reads from them.
func newPeerCluster(blob string, nodes ...string) (*cluster, *peers) {
	c := &cluster{blob: []byte(blob), nodes: make(map[string]string)}
	p := &peers{fetcher: c, name: "docker.io/library/web:1", digest: digest.FromString(blob), stallTimeout: time.Second}
	for i, behavior := range nodes {
		addr := fmt.Sprint("n", i)
		c.nodes[addr], p.addrs = behavior, append(p.addrs, addr)
	}
	return c, p
}

// A blob transfer resumes on the next node at the offset where the previous node stopped.
func TestBlobReadFailsOverToNextNode(t *testing.T) {
	tests := map[string]struct {
		nodes     []string
		requested string
		err       string // a substring, or "" if the blob is complete
	}{
		"first node succeeds":             {[]string{"ok", "ok"}, "n0@0", ""},
		"first node unreachable":          {[]string{"away", "ok"}, "n0@0 n1@0", ""},
		"first node fails halfway":        {[]string{"weak", "ok"}, "n0@0 n1@4", ""},
		"early EOF from the first node":   {[]string{"short", "ok"}, "n0@0 n1@4", ""},
		"three nodes fail in turn":        {[]string{"weak", "away", "weak"}, "n0@0 n1@4 n2@4", ""},
		"no node provides the blob":       {[]string{"away", "lacks it"}, "n0@0 n1@0", "node n1: not found"},
		"no node provides the rest":       {[]string{"weak", "away"}, "n0@0 n1@4", "node n0: connection reset\nnode n1: unavailable"},
		"first node is busy":              {[]string{"busy", "ok"}, "n0@0 n1@0", ""},
		"all nodes are busy":              {[]string{"busy", "busy", "busy"}, "n0@0 n1@0 n2@0", ""},
		"only a busy node has the blob":   {[]string{"busy", "lacks it"}, "n0@0 n1@0 n0@0", ""},
		"no nodes":                        {nil, "", "no node has it"},
		"first node has a truncated blob": {[]string{"cut", "ok"}, "n0@0 n1@0", ""},
		"only node has a truncated blob":  {[]string{"cut"}, "n0@0", "node n0: its copy of the blob has 4 bytes, expected 8"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			c, p := newPeerCluster("01234567", tt.nodes...)
			fetcher, err := p.Fetcher(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			body, err := fetcher.Fetch(t.Context(), ocispec.Descriptor{Digest: p.digest, Size: int64(len(c.blob))})
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(body)
			if tt.err == "" && (err != nil || string(got) != "01234567") {
				t.Errorf("read %q, %v", got, err)
			}
			if tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
				t.Errorf("error %v, want one with %q", err, tt.err)
			}
			if requested := strings.Join(c.requested, " "); requested != tt.requested {
				t.Errorf("asked %q, want %q", requested, tt.requested)
			}
			if err := body.Close(); err != nil || c.open != 0 {
				t.Errorf("%d streams are left open, %v", c.open, err)
			}
		})
	}
}

// A node that hangs costs one timeout per transfer.
func TestHungNodeCostsOneTimeout(t *testing.T) {
	for _, behavior := range []string{"hangs", "falls silent"} {
		synctest.Test(t, func(t *testing.T) {
			c, p := newPeerCluster("01234567", behavior, behavior, "ok")
			start := time.Now()
			for range 3 {
				body := &peerBody{ctx: t.Context(), peers: p, digest: p.digest}
				if got, err := io.ReadAll(body); err != nil || string(got) != "01234567" {
					t.Errorf("%s: read %q, %v", behavior, got, err)
				}
				_ = body.Close()
			}
			if took := time.Since(start); took != 2*time.Second || c.open != 0 {
				t.Errorf("%s: three blobs took %s, want a second for each node that hangs; %d streams are open", behavior, took, c.open)
			}
		})
	}
}

// A resumed transfer continues at the end of the stored content and tries all nodes again.
func TestBlobTransferResumes(t *testing.T) {
	c, p := newPeerCluster("01234567", "weak", "ok")
	body := &peerBody{ctx: t.Context(), peers: p, digest: p.digest}
	if at, err := body.Seek(6, io.SeekStart); at != 6 || err != nil {
		t.Fatalf("at %d, %v", at, err)
	}
	if got, err := io.ReadAll(body); string(got) != "67" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	if at, err := body.Seek(2, io.SeekStart); at != 2 || err != nil {
		t.Fatalf("at %d, %v", at, err)
	}
	if got, err := io.ReadAll(body); string(got) != "234567" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	if requested := strings.Join(c.requested, " "); requested != "n0@6 n0@2 n1@6" {
		t.Errorf("asked %q", requested)
	}
	if _, err := body.Seek(0, io.SeekEnd); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Seek from the end = %v, want unsupported", err)
	}
}

func TestBlobReadStopsOnCancel(t *testing.T) {
	c, p := newPeerCluster("01234567", "away", "ok")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errStalled)
	if _, err := io.ReadAll(&peerBody{ctx: ctx, peers: p, digest: p.digest}); !errors.Is(err, errStalled) {
		t.Errorf("error %v, want the reason", err)
	}
	if len(c.requested) != 1 {
		t.Errorf("requested %v after the caller canceled", c.requested)
	}
}

// Responses from nodes are trusted only if they match the digest.
func TestResolveFromNodes(t *testing.T) {
	const (
		index    = `{"manifests":[]}`
		manifest = `{"config":{}}`
		docker   = `{"mediaType":"application/vnd.docker.distribution.manifest.v2+json","config":{}}`
	)
	tests := map[string]struct {
		blob  string
		nodes []string
		kind  string
		err   string
	}{
		"an index":                  {index, []string{"ok"}, ocispec.MediaTypeImageIndex, ""},
		"a manifest":                {manifest, []string{"ok"}, ocispec.MediaTypeImageManifest, ""},
		"explicit media type":       {docker, []string{"ok"}, "application/vnd.docker.distribution.manifest.v2+json", ""},
		"failover to the next node": {manifest, []string{"weak", "ok"}, ocispec.MediaTypeImageManifest, ""},
		"digest mismatch":           {manifest, []string{"forged"}, "", "does not match digest"},
		"not JSON":                  {"hello", []string{"ok"}, "", "parse manifest"},
		"neither":                   {"{}", []string{"ok"}, "", "neither config nor manifests"},
		"over the size limit":       {strings.Repeat("x", maxManifest+1), []string{"ok"}, "", "does not match digest"},
		"not found":                 {manifest, []string{"lacks it"}, "", "not found"},
		"at the size limit":         {`{"config":{}}` + strings.Repeat(" ", maxManifest-len(manifest)), []string{"ok"}, ocispec.MediaTypeImageManifest, ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			c, p := newPeerCluster(tt.blob, tt.nodes...)
			name, desc, err := p.Resolve(t.Context(), "whatever")
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Errorf("error %v, want one with %q", err, tt.err)
				}
			} else if err != nil || name != p.name || desc.MediaType != tt.kind || desc.Digest != p.digest || desc.Size != int64(len(tt.blob)) {
				t.Errorf("%s is %+v, %v; want %s", name, desc, err, tt.kind)
			}
			if c.open != 0 {
				t.Errorf("%d streams are left open", c.open)
			}
		})
	}
}

// TestInvalidDigestFromNode checks that an invalid digest from a node does not crash the requesting
// daemon.
func TestInvalidDigestFromNode(t *testing.T) {
	for _, named := range []digest.Digest{"", "web", "sha256:", "sha256:00", "md5:d41d8cd98f00b204e9800998ecf8427e"} {
		c, p := newPeerCluster(`{"config":{}}`, "ok")
		p.digest = named
		if _, _, err := p.Resolve(t.Context(), ""); !errdefs.IsInvalidArgument(err) || len(c.requested) > 0 {
			t.Errorf("%q: %v, asked %v", named, err, c.requested)
		}
	}
}
