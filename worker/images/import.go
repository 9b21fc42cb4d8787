package images

import (
	"archive/tar"
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/internal/imageconfig"
)

// Import creates an image with one layer from an optionally compressed tar archive of a file system, and returns
// its ID. It reads the archive from r unless the options have a URL.
func Import(ctx context.Context, s *Store, o *controlpb.ImportOptions, r io.Reader) (digest.Digest, error) {
	var d Definition
	ref, errName := parseOptionalTag(o.GetName())
	platform, errPlatform := parsePlatform(o.GetPlatform())
	config, errChanges := imageconfig.Apply(d.Config.Config, o.GetChanges())
	if err := cmp.Or(errName, errPlatform, errChanges); err != nil {
		return "", err
	}
	source := "-"
	if o.GetUrl() != "" {
		response, err := download(ctx, o.GetUrl())
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		r, source = response.Body, withoutSecrets(o.GetUrl())
	}
	ctx, done, err := s.cfg.Client.WithLease(s.inNamespace(ctx))
	if err != nil {
		return "", fmt.Errorf("import image: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }()
	layer, diffID, err := writeLayer(ctx, s.cfg.Client.ContentStore(), r)
	switch {
	case err == nil:
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()) || ctx.Err() != nil:
		return "", archiveReadError(ctx, err)
	default:
		return "", fmt.Errorf("import image: read the tar archive: %w: %w", err, errdefs.ErrInvalidArgument)
	}
	now := time.Now().UTC()
	d.Layers, d.Config.Config, d.Config.Platform, d.Config.Created = []ocispec.Descriptor{layer}, config, platform, &now
	d.Config.RootFS = ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{diffID}}
	d.Config.History = []ocispec.History{{Created: &now, Comment: cmp.Or(o.GetMessage(), "Imported from "+source)}}
	id, err := Create(ctx, s, o.GetName(), d)
	if err == nil {
		s.emit(ctx, "import", archiveEntry{ref, ocispec.Descriptor{Digest: id}}.record())
	}
	return id, err
}

// download requests an archive. The caller must close the response's body.
func download(ctx context.Context, address string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil || request.URL.Scheme != "http" && request.URL.Scheme != "https" {
		return nil, fmt.Errorf("import image: the source must be an HTTP or HTTPS URL: %w", errdefs.ErrInvalidArgument)
	}
	response, err := http.DefaultClient.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // drop the URL from the error, because the URL may contain a token
	} else if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
		_ = response.Body.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("download %s: %w: %w", withoutSecrets(address), err, errdefs.ErrFailedPrecondition)
	}
	return response, nil
}

// withoutSecrets removes the login and the query from a valid URL.
func withoutSecrets(address string) string {
	u, _ := url.Parse(address)
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// writeLayer stores a tar archive as a gzip layer. It also returns the digest of the uncompressed archive.
func writeLayer(ctx context.Context, cs content.Ingester, r io.Reader) (layer ocispec.Descriptor, diffID digest.Digest, err error) {
	plain, err := openArchive(r)
	if err != nil {
		return layer, "", err
	}
	defer plain.Close()
	w, err := content.OpenWriter(ctx, cs, content.WithRef("import-"+rand.Text()))
	if err != nil {
		return layer, "", err
	}
	defer w.Close()
	compressed, uncompressed := digest.Canonical.Digester(), digest.Canonical.Digester()
	buffer := bufio.NewWriterSize(io.MultiWriter(w, compressed.Hash()), chunk) // each write is a request to containerd
	zip, _ := gzip.NewWriterLevel(buffer, gzip.BestSpeed)                      // the level is valid
	in := io.TeeReader(plain, io.MultiWriter(zip, uncompressed.Hash()))
	for entries := tar.NewReader(in); err == nil; {
		_, err = entries.Next()
	}
	if errors.Is(err, io.EOF) {
		_, err = io.Copy(io.Discard, in) // read the archive's trailing padding, because the digest covers it
	}
	if err = cmp.Or(err, zip.Close(), buffer.Flush()); err != nil {
		return layer, "", err
	}
	status, err := w.Status()
	if err == nil {
		err = w.Commit(ctx, status.Offset, compressed.Digest())
	}
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return layer, "", err
	}
	return ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayerGzip, Digest: compressed.Digest(), Size: status.Offset}, uncompressed.Digest(), nil
}
