package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

// maxManifest limits the size of a manifest received from a node. 8 MiB is containerd's own limit
// for reading one.
const maxManifest = 8 << 20

// Source specifies which other nodes have an image. The zero value means none.
type Source struct {
	// Digest of the image's manifest or index on those nodes.
	Digest digest.Digest
	// Addrs are the nodes' control addresses, HOST:PORT, best first.
	Addrs []string
	// Loaded is true if no registry has the image under its name, for example because it came from an archive or a
	// build.
	Loaded bool
	// Pull specifies when the image's registry is used.
	Pull clusterpb.ContainerSpec_Pull

	// adminTag is ImageSource.admin_tag.
	adminTag string
}

// sourceMessage is an API message that lists the nodes with an image.
type sourceMessage interface {
	GetDigest() string
	GetAddrs() []string
	GetLoaded() bool
}

// SourceOf converts an API message, such as an ImageSource, to a Source with the default pull policy.
func SourceOf(m sourceMessage) Source {
	s := Source{Digest: digest.Digest(m.GetDigest()), Addrs: m.GetAddrs(), Loaded: m.GetLoaded()}
	if tagged, ok := m.(interface{ GetAdminTag() string }); ok {
		s.adminTag = tagged.GetAdminTag()
	}
	return s
}

// Fetcher reads content from other nodes.
type Fetcher interface {
	// FetchBlob returns the content starting at offset, and the blob's total size. It returns
	// NotFound if the node does not have the blob.
	FetchBlob(ctx context.Context, addr, digest string, offset int64) (io.ReadCloser, int64, error)
}

// fromPeers fetches an image from the nodes that have it and stores it under its digest.
func (s *Store) fromPeers(ctx context.Context, r image.Ref, source Source, progress func(Progress)) (images.Image, error) {
	r = r.Pin(source.Digest)
	// Give each node half of Config.Stall. The timeout of the entire transfer is long enough to try every node.
	stallTimeout := s.cfg.Stall / 2
	stall := stallTimeout * time.Duration(len(source.Addrs)+1)
	p := &peers{fetcher: s.cfg.Fetcher, name: r.Exact(), digest: source.Digest, addrs: source.Addrs, stallTimeout: stallTimeout}
	return s.pull(ctx, r, platforms.DefaultSpec(), p, stall, progress)
}

// peers resolves one image from other nodes. Each blob may come from a different node; the content store verifies each
// blob against its digest.
type peers struct {
	fetcher Fetcher
	name    string
	digest  digest.Digest
	// stallTimeout is the time without a message after which the next node is tried.
	stallTimeout time.Duration

	mu    sync.Mutex
	addrs []string // in the order to try them
}

// errPeerTimeout is the error for a node that timed out.
var errPeerTimeout = errors.New("timed out waiting for data")

// order returns the nodes in the order to try them.
func (p *peers) order() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.addrs)
}

// deprioritize moves an unresponsive node to the end of the list, so that the fetch of the next blob does not wait for
// that node too.
func (p *peers) deprioritize(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.addrs, addr); i >= 0 {
		p.addrs = append(slices.Delete(p.addrs, i, i+1), addr)
	}
}

var _ remotes.Resolver = (*peers)(nil)

// Resolve implements remotes.Resolver. It fetches the digest's content to determine its media type
// and size.
func (p *peers) Resolve(ctx context.Context, _ string) (string, ocispec.Descriptor, error) {
	// Managers forward the digest from a node without validating it, so the digest may be invalid.
	if err := p.digest.Validate(); err != nil {
		return "", ocispec.Descriptor{}, fmt.Errorf("other nodes report the invalid digest %q: %w: %w", p.digest, err, errdefs.ErrInvalidArgument)
	}
	body := &peerBody{ctx: ctx, peers: p, digest: p.digest}
	defer func() { _ = body.Close() }()
	raw, err := io.ReadAll(io.LimitReader(body, maxManifest+1))
	if err != nil {
		return "", ocispec.Descriptor{}, err
	}
	if len(raw) > maxManifest || p.digest.Algorithm().FromBytes(raw) != p.digest {
		return "", ocispec.Descriptor{}, fmt.Errorf("the content from other nodes does not match digest %s", p.digest)
	}
	mediaType, err := mediaTypeOf(raw)
	if err != nil {
		return "", ocispec.Descriptor{}, err
	}
	return p.name, ocispec.Descriptor{MediaType: mediaType, Digest: p.digest, Size: int64(len(raw))}, nil
}

// Fetcher implements remotes.Resolver.
func (p *peers) Fetcher(context.Context, string) (remotes.Fetcher, error) {
	return remotes.FetcherFunc(func(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
		return &peerBody{ctx: ctx, peers: p, digest: desc.Digest, want: desc.Size}, nil
	}), nil
}

// Pusher implements remotes.Resolver; nothing is pushed to nodes.
func (p *peers) Pusher(context.Context, string) (remotes.Pusher, error) {
	return nil, fmt.Errorf("push to nodes: %w", errdefs.ErrNotImplemented)
}

// mediaTypeOf distinguishes an index from a manifest. Both Docker and OCI allow the mediaType field
// to be omitted; the other fields then determine the type.
func mediaTypeOf(raw []byte) (string, error) {
	var m struct {
		MediaType string            `json:"mediaType"`
		Manifests []json.RawMessage `json:"manifests"`
		Config    json.RawMessage   `json:"config"`
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return "", fmt.Errorf("parse manifest: %w", err)
	}
	switch {
	case m.MediaType != "":
		return m.MediaType, nil
	case m.Manifests != nil:
		return ocispec.MediaTypeImageIndex, nil
	case m.Config != nil:
		return ocispec.MediaTypeImageManifest, nil
	default:
		return "", errors.New("parse manifest: it has neither config nor manifests")
	}
}

// peerBody reads one blob. If a node fails or times out, it resumes from the same offset on the
// next node.
type peerBody struct {
	// ctx applies to all reads.
	ctx    context.Context //nolint:containedctx // an io.Reader has no other place for it
	peers  *peers
	digest digest.Digest
	want   int64 // expected size; 0 if unknown

	offset      int64
	size        int64
	left        []string  // the nodes to try next
	initialized bool      // true once the left field is initialized
	from        *peerRead // current node, or nil
	failed      error
	skipped     int // the number of busy nodes that were moved to the end of left
}

// peerRead is a read of a blob from one node.
type peerRead struct {
	addr   string
	body   io.ReadCloser
	cancel context.CancelCauseFunc
}

// Read implements io.Reader.
func (b *peerBody) Read(p []byte) (int, error) {
	for {
		if b.from == nil {
			if err := b.open(); err != nil {
				return 0, err
			}
		}
		from := b.from
		finish := b.startTimeout(from)
		n, err := from.body.Read(p)
		err = finish(err)
		b.offset += int64(n)
		switch {
		case err == nil && n == 0 && len(p) > 0 && b.skipped < len(b.left):
			// The node has queued the transfer. Try each other node once before waiting.
			b.skipped, b.left = b.skipped+1, append(b.left, from.addr)
			_ = b.Close()
			return 0, nil
		case err == nil:
			return n, nil
		case b.offset >= b.size: // complete, so ignore the node's error
			return n, io.EOF
		}
		// The read was interrupted. Record the error and resume on the next node.
		b.failed = errors.Join(b.failed, fmt.Errorf("node %s: %w", from.addr, noEOF(err)))
		_ = b.Close()
		if n > 0 {
			return n, nil
		}
	}
}

// open requests the blob from the next node.
func (b *peerBody) open() error {
	if !b.initialized {
		b.left, b.initialized = b.peers.order(), true
	}
	for len(b.left) > 0 {
		addr := b.left[0]
		b.left = b.left[1:]
		err := b.openAt(addr)
		if err == nil {
			return nil
		}
		if b.ctx.Err() != nil {
			return context.Cause(b.ctx)
		}
		b.failed = errors.Join(b.failed, fmt.Errorf("node %s: %w", addr, err))
	}
	if b.failed == nil {
		return fmt.Errorf("no node has it: %w", errdefs.ErrNotFound)
	}
	return b.failed
}

// openAt requests the blob from one node.
func (b *peerBody) openAt(addr string) error {
	ctx, cancel := context.WithCancelCause(b.ctx)
	next := &peerRead{addr: addr, cancel: cancel}
	finish := b.startTimeout(next)
	body, size, err := b.peers.fetcher.FetchBlob(ctx, addr, b.digest.String(), b.offset)
	if err = finish(err); err == nil && b.want > 0 && size != b.want {
		err = fmt.Errorf("its copy of the blob has %d bytes, expected %d", size, b.want)
	}
	if err != nil {
		if body != nil {
			_ = body.Close()
		}
		cancel(nil)
		return err
	}
	next.body = body
	b.from, b.size = next, size
	return nil
}

// startTimeout starts a timer that cancels the read from a node if the node sends nothing for too long. Call the
// returned function with the result of the read. That function stops the timer, and annotates any error that the
// timeout caused.
func (b *peerBody) startTimeout(to *peerRead) (finish func(error) error) {
	timer := time.AfterFunc(b.peers.stallTimeout, func() { to.cancel(errPeerTimeout) })
	return func(err error) error {
		if timer.Stop() || err == nil {
			return err
		}
		b.peers.deprioritize(to.addr)
		return fmt.Errorf("%w for %s: %w", errPeerTimeout, b.peers.stallTimeout, err)
	}
}

// Seek implements io.Seeker so that a transfer can be resumed.
func (b *peerBody) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart {
		return 0, errors.ErrUnsupported
	}
	if offset != b.offset || b.from == nil {
		_ = b.Close()
		b.offset, b.initialized = offset, false
	}
	return offset, nil
}

// Close implements io.Closer.
func (b *peerBody) Close() error {
	if b.from == nil {
		return nil
	}
	from := b.from
	b.from = nil
	from.cancel(nil)
	return from.body.Close()
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
